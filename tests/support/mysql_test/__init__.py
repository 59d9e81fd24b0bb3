"""These modules run MySQL's functional tests on a cluster and on MySQL, for `scripts/compliance/mysql-test`."""
