"""Read, search and edit a WordPress blog of 200 posts."""

from __future__ import annotations

import shutil
from pathlib import Path

from recording import DATABASE_PORT, iterate_rounds
from web_server import serve_php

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


def set_up() -> None:
    # Debian links these to the configuration and the content of the machine's own site.
    own = shutil.ignore_patterns("wp-config.php", ".htaccess", "uploads")
    shutil.copytree("/usr/share/wordpress", ROOT, ignore=own, ignore_dangling_symlinks=True)
    (ROOT / "wp-content/mu-plugins").mkdir()
    files = {
        "wp-config": CONFIG % DATABASE_PORT,
        "wp-content/mu-plugins/offline": PLUGIN,
        "set-up": INSTALL,
        "edit": EDIT,
    }
    for name, text in files.items():
        (ROOT / f"{name}.php").write_text(text)
    with serve_php(ROOT) as request:
        request("/set-up.php")


def run_workload() -> None:
    with serve_php(ROOT) as request:
        for number in iterate_rounds():
            post = 10 + 5 * number
            assert "Post 199" in request("/")
            archives = f"category_name=category-{number % 5}", f"tag=tag{number % 7}"
            for query in (f"p={post}", *archives, f"s=topic{number}", "feed=rss2"):
                request(f"/?{query}")
            request("/edit.php", id=post, text=f"New text {number}. " * 30)


if __name__ == "__main__":
    set_up()
    run_workload()
