"""Read, search and edit a WordPress blog of 200 posts. The arguments are the phase and MySQL's port."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from php_site import require_package, serve

ROOT = Path("wordpress")
CONFIG = """<?php
define('DB_NAME', 'wordpress');
define('DB_USER', 'root');
define('DB_PASSWORD', '');
define('DB_HOST', '127.0.0.1:%s');
define('DB_CHARSET', 'utf8mb4');
define('WP_HOME', 'http://' . $_SERVER['HTTP_HOST']);
define('WP_SITEURL', WP_HOME);
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
"""
#: These replace WordPress's own functions, so that it sends no mail and doesn't wait for a request to itself.
PLUGIN = """<?php
function wp_mail() { return true; }
add_filter('pre_http_request', fn () => new WP_Error('blocked'));
"""
INSTALL = """<?php
define('WP_INSTALLING', true);
require 'wp-load.php';
require 'wp-admin/includes/upgrade.php';
wp_install('Blog', 'admin', 'admin@example.com', true, '', 'password');
for ($n = 0; $n < 200; $n++) {
    $id = wp_insert_post([
        'post_title' => "Post $n", 'post_content' => str_repeat("Some text about topic$n. ", 40), 'post_author' => 1,
        'post_status' => 'publish', 'post_date' => date('Y-m-d H:i:s', 1700000000 + $n * 86400),
        'post_category' => [wp_create_category('Category ' . $n % 5)],
    ]);
    wp_set_post_tags($id, ['tag' . $n % 7, 'label' . $n % 11]);
    wp_insert_comment(['comment_post_ID' => $id, 'comment_content' => "Comment $n"]);
}
"""
EDIT = """<?php
require 'wp-load.php';
$id = (int) $_POST['id'];
wp_update_post(['ID' => $id, 'post_content' => $_POST['text']]);
update_post_meta($id, 'views', $id);
wp_insert_comment(['comment_post_ID' => $id, 'comment_content' => 'A reply']);
"""


def set_up(port: str) -> None:
    # Debian links these to the configuration and the content of the machine's own site.
    own = shutil.ignore_patterns("wp-config.php", ".htaccess", "uploads")
    shutil.copytree(require_package("wordpress"), ROOT, ignore=own, ignore_dangling_symlinks=True)
    (ROOT / "wp-content/mu-plugins").mkdir()
    files = {"wp-config": CONFIG % port, "wp-content/mu-plugins/offline": PLUGIN, "set-up": INSTALL, "edit": EDIT}
    for name, text in files.items():
        (ROOT / f"{name}.php").write_text(text)
    with serve(ROOT) as request:
        request("/set-up.php")


def run_workload(_: str) -> None:
    with serve(ROOT) as request:
        for number in range(16):
            post = 10 + 7 * number
            assert "Post 199" in request("/")
            archives = f"category_name=category-{number % 5}", f"tag=tag{number % 7}"
            for query in (f"p={post}", *archives, f"s=topic{number}", "feed=rss2"):
                request(f"/?{query}")
            request("/edit.php", id=post, text=f"New text {number}. " * 30)


if __name__ == "__main__":
    phase, port = sys.argv[1:]
    {"setup": set_up, "workload": run_workload}[phase](port)
