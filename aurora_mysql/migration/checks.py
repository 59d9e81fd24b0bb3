"""Find the obstacles that creating the definitions in the cluster would not reveal. Nothing here does I/O."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.migration.client import parse_version
from aurora_mysql.migration.inventory import Inventory
from aurora_mysql.migration.output import Finding

_MIN_RETENTION_S = 24 * 3600
#: Any privilege of a group is enough. Without the first four, the source hides objects instead of giving an error.
_PRIVILEGES = (
    ("SELECT",),
    ("SHOW VIEW",),
    ("TRIGGER",),
    ("EVENT",),
    ("LOCK TABLES",),
    ("REPLICATION SLAVE",),
    ("REPLICATION CLIENT", "BINLOG MONITOR", "SUPER"),
)
#: Applications notice if these settings differ.
_VISIBLE_SETTINGS = ("sql_mode", "time_zone", "transaction_isolation", "auto_increment_increment")

#: These engines store no rows of their own.
_FORWARDING_ENGINES = ("FEDERATED", "MRG_MYISAM", "BLACKHOLE", "SPIDER", "CONNECT")


def list_global_privileges(grants: Iterable[str]) -> set[str]:
    lists = (re.match(r"GRANT ([\w ,]+) ON \*\.\* ", grant) for grant in grants)
    return {name.strip() for match in lists if match for name in match[1].split(",")}


def check_privileges(grants: Iterable[str], account: str, is_mariadb: bool) -> Iterator[Finding]:
    held = list_global_privileges(grants)
    needed = (*_PRIVILEGES, ("SLAVE MONITOR", "SUPER")) if is_mariadb else _PRIVILEGES
    missing = ", ".join(group[0] for group in needed if held.isdisjoint((*group, "ALL PRIVILEGES")))
    if missing:
        yield Finding(f"the source's account {account} lacks privileges", f"Grant it {missing} ON *.*.")


def check_binary_log(source: Mapping[str, str], *, is_replica: bool, is_rds: bool) -> Iterator[Finding]:
    if is_rds and (source["log_bin"], source["binlog_format"]) != ("ON", "ROW"):
        advice = (
            "Connect to the writer. Set binlog_format to ROW in its parameter group (Aurora: the cluster's), "
            "and reboot it. RDS also needs automated backups."
        )
        yield Finding("the source has no binary log in row format", advice)
    elif source["log_bin"] != "ON":
        yield Finding("the source's binary log is off", "Restart the source with log_bin and binlog_format = ROW.")
    elif source["binlog_format"] != "ROW":
        advice = "Run SET GLOBAL binlog_format = ROW, add it to the option file, and reconnect the applications."
        yield Finding(f"the source's binlog_format is {source['binlog_format']}", advice)
    if is_replica and source.get("log_replica_updates", source.get("log_slave_updates")) != "ON":
        yield Finding("the source is a replica that doesn't log what it applies", "Turn on log_slave_updates.")
    retention_s = int(source.get("binlog_expire_logs_seconds", 0))
    if 0 < retention_s < _MIN_RETENTION_S and not is_rds:
        advice = "Raise binlog_expire_logs_seconds, so that the log outlasts the copy and any outage."
        yield Finding(f"the source keeps its binary log for only {retention_s} s", advice, is_problem=False)


def check_rds(retention_hours: int) -> Iterator[Finding]:
    if retention_hours * 3600 < _MIN_RETENTION_S:
        advice = "Run CALL mysql.rds_set_configuration('binlog retention hours', 72) on the source."
        yield Finding("the source may delete its binary log before the cluster has read it", advice, is_problem=False)
    advice = "You will have to set read_only in the source's parameter group, and stop its applications."
    text = "the source is Aurora or RDS, so the cutover can't stop its writes, and there is no way back"
    yield Finding(text, advice, is_problem=False)


def check_log_filters(log_status: Mapping[str, str], databases: Iterable[str]) -> Iterator[Finding]:
    logged, ignored = log_status.get("Binlog_Do_DB", ""), log_status.get("Binlog_Ignore_DB", "")
    for name in databases:
        if name in ignored.split(",") or (logged and name not in logged.split(",")):
            yield Finding(f"the source doesn't log database {name}", "Remove binlog_do_db and binlog_ignore_db.")


def check_settings(source: Mapping[str, str], cluster: Mapping[str, str], system_zone: str | None) -> Iterator[Finding]:
    """Compare the global variables. `system_zone` is the cluster's name for the source's SYSTEM time zone."""
    if system_zone is None:
        advice = "Restart the source with a zone of the IANA database in its TZ variable."
        yield Finding(f"the cluster knows no zone like the source's {source['system_time_zone']}", advice)
    if cluster["local_infile"] != "ON":
        yield Finding("local_infile is off in the cluster", "Run SET PERSIST local_infile = ON for the copy.")
    theirs, ours = _normalize_settings(source, system_zone or "SYSTEM"), _normalize_settings(cluster, "SYSTEM")
    for name in _VISIBLE_SETTINGS:
        if theirs[name] != ours[name]:
            value = f"'{theirs[name]}'" if name == "time_zone" else "..."
            advice = f"If your applications depend on it, run SET PERSIST {name} = {value} in the cluster."
            yield Finding(f"{name} is '{theirs[name]}' on the source, but not in the cluster", advice, is_problem=False)
    yield from check_name_case(source["lower_case_table_names"], cluster["lower_case_table_names"])


def check_name_case(source: str, cluster: str) -> Iterator[Finding]:
    """Compare the values of lower_case_table_names."""
    if source == cluster:
        return
    if cluster == "0":
        text = "the source ignores the case of table names, unlike the cluster"
        advice = (
            "Migrate into a new cluster with --lower-case-table-names 1, "
            "or check that applications and schema changes write table names as SHOW TABLES does."
        )
    else:
        text = f"the cluster stores table names in lower case, but the source's lower_case_table_names is {source}"
        advice = "Check that no application depends on the case of the names that the server lists."
        if source == "0":
            advice += " Until the cutover, use no names on the source that differ only in case."
    yield Finding(text, advice, is_problem=False)


def check_case_collisions(names: Iterable[tuple[str, ...]], inventory: Inventory) -> Iterator[Finding]:
    """Report the source's names that are equal in lower case. A filter ignores case, so it would exclude both."""
    spellings = defaultdict(list)
    for name in names:
        spellings[tuple(map(lower_name, name))].append(name)
    moved = {(name,) for name in inventory.databases} | {
        (item.database, item.name) for item in (*inventory.tables, *inventory.programs)
    }
    for equal in spellings.values():
        if len(equal) > 1 and not moved.isdisjoint(equal):
            advice = "Rename one on the source, or migrate into a cluster with lower_case_table_names = 0."
            yield Finding(f"{' and '.join(sorted(map('.'.join, equal)))} have the same name in the cluster", advice)


def check_engine_version(source: str, cluster: str) -> Iterator[Finding]:
    if "MariaDB" not in source and parse_version(cluster) < (8, 4) <= parse_version(source):
        advice = "Applications may require 8.4. To change the cluster, run `aurora-mysql engine-version 8.4`."
        yield Finding(f"the source is MySQL {source}, but the cluster has engine version 8.0", advice, is_problem=False)


def _normalize_settings(variables: Mapping[str, str], system_zone: str) -> dict[str, str]:
    zone = system_zone if variables["time_zone"] == "SYSTEM" else variables["time_zone"]
    isolation = variables.get("transaction_isolation") or variables["tx_isolation"]
    zone = "UTC" if zone in ("SYSTEM", "+00:00") else zone
    return {**variables, "time_zone": zone, "transaction_isolation": isolation}


def check_tables(inventory: Inventory) -> Iterator[Finding]:
    for table in inventory.tables:
        if table.engine.upper() in _FORWARDING_ENGINES:
            yield Finding(f"table {table} uses {table.engine}, which the cluster lacks", f"Pass --exclude {table}.")
        elif not table.has_snapshots:
            advice = "Convert it to InnoDB on the source. Otherwise the copy locks it, and --way-back is refused."
            yield Finding(f"table {table} uses {table.engine} and becomes an InnoDB table", advice, is_problem=False)
        if table.key is None and table.kind == "TABLE":
            advice = "Add one if the table is large: following its updates is slow, and it is compared as a whole."
            yield Finding(f"table {table} has no primary key", advice, is_problem=False)


def check_definers(inventory: Inventory, accounts: Collection[str], server: str) -> Iterator[Finding]:
    examples = {program.definer: program for program in inventory.programs if program.definer not in accounts}
    for definer, program in examples.items():
        advice = "Create the account, or its views and stored programs fail with error 1449."
        yield Finding(f"{server} lacks {definer}, the definer of {program}", advice, is_problem=False)
