"""The names that a manager stores or sends to other managers. Earlier releases use them, so none may change."""

import json
from pathlib import Path
from typing import get_args, get_type_hints, is_typeddict

from aurora_mysql.cluster.state.manager_dir import ADMIN_KEY_TABLE
from aurora_mysql.manager.registry import SERVICES
from aurora_mysql.manager.services.logs import local_reads as log_reads
from aurora_mysql.manager.services.pi import local_reads as history_reads
from aurora_mysql.manager.tables.clusters import InstanceEndpoint
from aurora_mysql.manager.tables.document import Document, format_document, parse_document, select_fields


def list_names(annotation, path):
    """Yield the path of each record inside a type, with the names of its fields."""
    if is_typeddict(annotation):
        fields = get_type_hints(annotation)
        yield path, sorted(fields)
        for name in sorted(fields):
            yield from list_names(fields[name], f"{path}/{name}")
    else:
        for argument in get_args(annotation):
            yield from list_names(argument, path)


def test_tables_and_fields_keep_their_names():
    """Add a new name to stored_names.txt. Never change or remove one."""
    lines = Path(__file__).with_name("stored_names.txt").read_text().splitlines()
    pinned = {path: names.split() for path, _, names in (line.partition(": ") for line in lines)}
    assert dict(list_names(Document, "state")) == pinned
    assert ADMIN_KEY_TABLE in pinned["state"]  # the command line reads this table without the types


def test_requests_between_managers_keep_their_names():
    names = {name for service in SERVICES for name in service.machine_requests}
    snapshots = {"snapshot_holds", "snapshot_list", "snapshot_read"}
    recovery = {"adopt_recovered", "adopt_separated", "count_zones", "move_instance"}
    assert recovery <= names
    names -= recovery
    reports = {"list_set_aside", "list_pending_parameters"}
    assert reports <= names
    names -= reports
    between_regions = {"region_request", "region_request_to_leader"}
    assert between_regions <= names
    names -= between_regions
    assert names == {"describe_part", "invite", "read_logs", "read_load_histories", "read_load_details", *snapshots}
    assert set(log_reads.READS) == {"sum_sizes", "describe_streams", "search", "describe_files", "download"}
    details = "read_extremes", "read_stacks"
    assert set(history_reads.READS) == {"summarize", "read_series", "read_keys", "find_example", *details}


def test_a_document_keeps_unknown_names_and_stores_no_empty_table():
    text = json.dumps({"later.table": {"a": 1}, "rds.clusters": {"shop": {"later_key": True}}})
    document = parse_document(text)
    assert document["rds.instances"] == {}
    assert format_document(document) == text


def test_selecting_fields_skips_unknown_and_missing_ones():
    assert select_fields(InstanceEndpoint, {"Port": 3306, "Other": 1}) == {"Port": 3306}
