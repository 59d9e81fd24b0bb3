"""Restores, clones and exports keep the security groups and parameters of their source, or name what they drop."""

from __future__ import annotations

import asyncio
import json
import socket
from datetime import UTC, datetime

import pytest

from aurora_mysql.cluster import cli
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.encryption.local_key import create_key_file
from aurora_mysql.manager.core.administrator import create_account
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.settings_publisher import SettingsPublisher
from aurora_mysql.manager.registry import SERVICES
from aurora_mysql.manager.services.backups import snapshot_writer
from aurora_mysql.manager.services.backups.records import SNAPSHOTS
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.home import sync_home
from aurora_mysql.manager.services.rds.reconciler.directory import configure, create_empty, find_config_path

RULES = [["10.1.0.0/16", 3306, 3308], ["fd00::/64", 4000, 4000]]
PARAMETERS = {"require_secure_transport": True, "server_audit_logging": True}
HOME, ENGINE = {"DBClusterIdentifier": "aurora"}, {"Engine": "aurora-mysql"}


class Home:
    """A data directory whose manager runs in this process, without background tasks."""

    def __init__(self, path, **config):
        self.path, self.directory = path, DataDir(path)
        files = ManagerDir(self.directory)
        files.clusters.mkdir(parents=True, exist_ok=True)
        key = files.open_key("", may_write=True)
        self.manager = Manager(ClusterConfig(data_dir=path, **config), files, key, SERVICES)
        self.run(create_account(self.manager))
        self.run(sync_home(self.manager))
        self.publish()

    run = staticmethod(asyncio.run)

    def publish(self):
        self.run(SettingsPublisher(self.manager).publish("aurora"))

    def call(self, action, service="rds", **params):
        result = self.run(self.manager.invoke(None, service, action, params))
        self.publish()
        return result

    def add_guards(self):
        """Give the home cluster a security group and a parameter group, and return the former's id."""
        group = self.call("CreateSecurityGroup", "ec2", GroupName="apps", Description="d")["GroupId"]
        permissions = [
            {"IpProtocol": "tcp", "FromPort": 3306, "ToPort": 3308, "IpRanges": [{"CidrIp": "10.1.0.0/16"}]},
            {"IpProtocol": "tcp", "FromPort": 4000, "ToPort": 4000, "Ipv6Ranges": [{"CidrIpv6": "fd00::/64"}]},
        ]
        self.call("AuthorizeSecurityGroupIngress", "ec2", GroupId=group, IpPermissions=permissions)
        name = {"DBClusterParameterGroupName": "strict"}
        self.call("CreateDBClusterParameterGroup", **name, DBParameterGroupFamily="aurora-mysql8.0", Description="d")
        values = [{"ParameterName": key, "ParameterValue": "1", "ApplyMethod": "immediate"} for key in PARAMETERS]
        self.call("ModifyDBClusterParameterGroup", **name, Parameters=values)
        self.call("ModifyDBCluster", **HOME, **name, VpcSecurityGroupIds=[group])
        return group

    def take_snapshot(self, name="s", cluster="aurora"):
        self.call("CreateDBClusterSnapshot", DBClusterIdentifier=cluster, DBClusterSnapshotIdentifier=name)
        self.run(snapshot_writer._complete(self.manager, self.manager.document[SNAPSHOTS][name]))
        return self.manager.document[SNAPSHOTS][name]

    def create_files(self, name):
        """Do the reconciler's first step for a cluster."""
        source, cluster = self.manager.document[CLUSTERS][name]["source"], self.manager.clusters[name]
        self.run(hooks.SOURCES[source["kind"]](self.manager, cluster, source))
        self.edit(lambda document: document[CLUSTERS][name]["attributes"].update(Status="available"))

    def create_cluster(self, name, **params):
        master = {"MasterUsername": "admin", "MasterUserPassword": "a-password"}
        self.call("CreateDBCluster", DBClusterIdentifier=name, **ENGINE, **master, **params)
        self.create_files(name)

    def restore_snapshot(self, name="copy", snapshot="s", **params):
        params |= {"DBClusterIdentifier": name, "SnapshotIdentifier": snapshot}
        return self.call("RestoreDBClusterFromSnapshot", **ENGINE, **params)["DBCluster"]

    def edit(self, change):
        async def commit():
            async with self.manager.store.change() as document:
                change(document)

        self.run(commit())

    def list_events(self):
        return "\n".join(event["Message"] for event in self.call("DescribeEvents")["Events"])


def create_home(path, key="", **config):
    create_empty(DataDir(path), "pw", key)
    return Home(path, **config)


def read_settings(path):
    """Return the rules and the parameters with which the cluster's processes would start."""
    directory = DataDir(path)
    files = ManagedSettings(directory, unlock_cluster(directory, directory.load()))
    groups, parameters = files.read("security_groups"), files.read("parameters")
    return groups and groups["rules"], parameters and parameters["cluster"]["values"]


def get_groups(description):
    return [item["VpcSecurityGroupId"] for item in description["VpcSecurityGroups"]]


@pytest.fixture
def command(tmp_path, monkeypatch, capsys):
    """Return a function that runs a command on `data`, and returns its output."""
    monkeypatch.chdir(tmp_path)

    def run(line, code=0):
        result, output = cli.main(line.split()), capsys.readouterr()
        assert result == code, output
        return output.out + output.err

    return run


@pytest.fixture
def key(tmp_path):
    create_key_file(tmp_path / "first.key")
    return f"local:{tmp_path}/first.key"


@pytest.fixture
def home(tmp_path):
    return create_home(tmp_path / "data")


@pytest.mark.parametrize(
    "lines",
    [
        ["restore --to now copy"],
        ["clone copy"],
        ["snapshot create s", "snapshot restore s copy"],
        ["snapshot create s", "snapshot export s out", "snapshot restore --from out copy"],
        [
            *("snapshot create s", "snapshot export s out", "snapshot import out --data-dir other"),
            *("snapshot copy s t --data-dir other", "snapshot restore t copy --data-dir other"),
        ],
    ],
    ids=["restore", "clone", "snapshot", "export", "import"],
)
def test_a_copy_has_the_guards_before_and_after_its_manager_starts(tmp_path, command, key, lines):
    create_home(tmp_path / "data", key if len(lines) % 2 else "").add_guards()
    create_empty(DataDir(tmp_path / "other"), "pw", "")
    output = [command(line) for line in lines][-1]
    assert read_settings(tmp_path / "copy") == (RULES, PARAMETERS)
    assert "10.1.0.0/16 to ports 3306-3308" in output and "require_secure_transport" in output
    copy = Home(tmp_path / "copy")
    assert read_settings(copy.path) == (RULES, PARAMETERS)
    copy.call("ModifyDBCluster", **HOME, VpcSecurityGroupIds=[], DBClusterParameterGroupName="default.aurora-mysql8.0")
    assert read_settings(Home(copy.path).path) == (None, None)


def test_a_group_without_rules_still_admits_nobody_in_a_copy(tmp_path, home, command):
    group = home.call("CreateSecurityGroup", "ec2", GroupName="closed", Description="d")["GroupId"]
    home.call("ModifyDBCluster", **HOME, VpcSecurityGroupIds=[group])
    assert "allow nobody" in command("clone copy")
    assert read_settings(Home(tmp_path / "copy").path) == ([], None)


def test_the_commands_name_what_they_do_not_copy(tmp_path, home, command):
    output = command("clone plain")
    assert "not copied" not in output and "--port 0" in output
    home.add_guards()
    home.call("ModifyDBCluster", **HOME, EnableIAMDatabaseAuthentication=True)
    ManagedSettings(home.directory, None).write("configured_security_groups", {"rules": RULES})
    (home.directory.run / "config.json").write_text(json.dumps(PARAMETERS))
    output = command("clone copy")
    assert "on a port that its security groups allow" in output
    for text in ("[[security_group]]", "[tls] require_secure_transport", "[logs] server_audit_logging", "IAM"):
        assert f"not copied: {text}" in output
    assert "not copied: the security groups" in command("clone --no-guards open")
    assert read_settings(tmp_path / "open") == (None, None)
    command("snapshot create s")
    command("snapshot export s out")
    (tmp_path / "out/guards.json").write_text("{")
    assert "guards.json is damaged" in command("snapshot restore --from out damaged", code=1)
    (tmp_path / "out/guards.json").unlink()
    assert "which this export does not record" in command("snapshot restore --from out old")


def test_the_directory_of_an_api_snapshot_has_the_guards(tmp_path, home, command):
    home.add_guards()
    command(f"snapshot restore --from data/manager/snapshots/{home.take_snapshot()['id']} copy")
    assert read_settings(tmp_path / "copy") == (RULES, PARAMETERS)


def populate(home):
    """Add guards, a user, and a cluster with a snapshot that the manager's default key encrypts."""
    home.add_guards()
    home.call("CreateUser", "iam", UserName="ann")
    home.create_cluster("shop", StorageEncrypted=True)
    home.take_snapshot(cluster="shop")


def check_state(path, original, shop_status):
    assert read_settings(path) == (RULES, PARAMETERS)
    home = Home(path)
    assert read_settings(path) == (RULES, PARAMETERS)
    assert home.manager.document["iam"] == original.manager.document["iam"]
    assert home.manager.clusters["aurora"].resource_id == original.manager.clusters["aurora"].resource_id
    assert home.manager.clusters["shop"].attributes["Status"] == shop_status
    home.restore_snapshot()
    home.create_files("copy")
    return home


@pytest.mark.parametrize("case", ["renamed", "started before", "new key and path"])
def test_replacing_a_cluster_keeps_the_manager(tmp_path, command, key, case):
    old = create_home(tmp_path / "data", key if case == "new key and path" else "")
    populate(old)
    if case == "new key and path":
        create_key_file(tmp_path / "second.key")
        command(f"restore --to now new --no-guards --key local:{tmp_path}/second.key")
    else:
        command("restore --to now new")
    if case == "started before":
        Home(tmp_path / "new")
    (tmp_path / "data").rename(tmp_path / "data.old")
    path = tmp_path / "new" if case == "new key and path" else (tmp_path / "new").rename(tmp_path / "data")
    command(f"manager move --from data.old --data-dir {path}")
    shop = check_state(path, old, "available").manager.clusters["shop"].directory
    assert unlock_cluster(shop, shop.load()) is not None
    assert read_settings(Home(tmp_path / "data.old").path) == (RULES, PARAMETERS)
    assert "clusters or snapshots of its own" in command(f"manager move --from data.old --data-dir {path}", code=1)


@pytest.mark.parametrize("case", ["another machine", "encrypted", "damaged state"])
def test_an_exported_manager_is_restored(tmp_path, command, key, case):
    old = create_home(tmp_path / "data", key if case == "encrypted" else "")
    populate(old)
    assert "lacks the data of the cluster shop" in command("manager export out")
    assert ("AKIA" in (tmp_path / "out/manager.json").read_text()) == (case != "encrypted")
    if case == "damaged state":
        (tmp_path / "data/manager/state").write_text("sealed:damaged")
        assert "is kept in manager/replaced-" in command("manager import out")
        check_state(old.path, old, "available")
    else:
        command("clone --no-guards new")
        (tmp_path / "data").rename(tmp_path / "lost")
        assert "the cluster shop has no data here" in command("manager import out --data-dir new")
        home = check_state(tmp_path / "new", old, "failed")
        home.call("DeleteDBCluster", DBClusterIdentifier="shop", SkipFinalSnapshot=True)


def test_a_manager_in_use_or_a_wrong_export_is_refused(tmp_path, home, command):
    command("manager export out")
    assert "no exported manager" in command("manager import data", code=1)
    assert "already in" in command("manager move --from data", code=1)
    home.directory.register_process("supervisor", 0)
    assert "is in use" in command("manager import out", code=1)


@pytest.mark.parametrize("way", ["snapshot", "full-copy", "copy-on-write"])
def test_an_api_restore_inherits_the_groups_that_it_does_not_name(home, way):
    group, other = home.add_guards(), home.call("CreateSecurityGroup", "ec2", GroupName="b", Description="d")["GroupId"]
    home.take_snapshot()

    def restore(name, **params):
        if way == "snapshot":
            return home.restore_snapshot(name, **params)
        params |= {"SourceDBClusterIdentifier": "aurora", "RestoreType": way, "UseLatestRestorableTime": True}
        return home.call("RestoreDBClusterToPointInTime", DBClusterIdentifier=name, **params)["DBCluster"]

    for copy in (restore("unnamed"), restore("empty", VpcSecurityGroupIds=[])):
        assert (get_groups(copy), copy["DBClusterParameterGroup"]) == ([group], "strict")
    copy = restore("named", VpcSecurityGroupIds=[other], DBClusterParameterGroupName="default.aurora-mysql8.0")
    assert (get_groups(copy), copy["DBClusterParameterGroup"]) == ([other], "default.aurora-mysql8.0")


@pytest.mark.parametrize("case", ["deleted", "not recorded", "configured"])
def test_an_api_restore_gets_the_default_group_if_the_source_groups_are_unavailable(home, case):
    if case == "deleted":
        group = home.add_guards()
        home.take_snapshot()
        home.call("ModifyDBCluster", **HOME, VpcSecurityGroupIds=[])
        home.call("DeleteSecurityGroup", "ec2", GroupId=group)
    elif case == "configured":
        ManagedSettings(home.directory, None).write("configured_security_groups", {"rules": RULES})
        home.take_snapshot()
    else:
        home.take_snapshot()
        home.edit(lambda document: document[SNAPSHOTS]["s"]["inherits"].pop("guards"))
        assert get_groups(home.restore_snapshot("like-its-cluster")) == []
        home.edit(lambda document: document[SNAPSHOTS]["s"]["attributes"].update(DbClusterResourceId="cluster-GONE"))
    [default] = home.call("DescribeSecurityGroups", "ec2", GroupNames=["default"])["SecurityGroups"]
    assert get_groups(home.restore_snapshot()) == [default["GroupId"]]
    assert "so the cluster has the default security group" in home.list_events()


def test_a_snapshot_is_restored_with_its_port_if_that_is_usable(home):
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        port, other = first.getsockname()[1], second.getsockname()[1]
    home.create_cluster("shop", Port=port)
    home.take_snapshot(cluster="shop")
    assert home.restore_snapshot("same")["Port"] == port
    assert home.restore_snapshot("named", Port=other)["Port"] == other
    home.edit(lambda document: document[SNAPSHOTS]["s"]["attributes"].update(Port=1000))
    assert home.restore_snapshot("too-low")["Port"] >= 1150


@pytest.mark.parametrize(
    ("log_bin", "force", "is_accepted"),
    [(1, {"Force": False}, False), (1, {}, False), (1, {"Force": True}, True), (0, {}, True)],
)
def test_a_backtrack_deletes_the_binary_log_only_by_force(home, monkeypatch, log_bin, force, is_accepted):
    async def call(_cluster, _process, request, **_):
        return {"run_sql": {"rows": [[log_bin]]}, "volume": {"epoch": 1}, "backtrack_state": None}[request.op]

    monkeypatch.setattr(ClusterRef, "call", call)
    request = {**HOME, "BacktrackTo": datetime.now(UTC), **force}
    if not is_accepted:
        with pytest.raises(ApiError, match="Set Force") as refusal:
            home.call("BacktrackDBCluster", **request)
        assert refusal.value.code == "InvalidDBClusterStateFault"
        return
    assert home.call("BacktrackDBCluster", **request)["Status"] == "pending"
    if not log_bin:  # the log is turned on while the request is queued
        log_bin = 1
        monkeypatch.setattr(
            "aurora_mysql.manager.services.backups.backtracks.wait_for_readers", lambda _: asyncio.sleep(0)
        )
        home.run(hooks.OPERATIONS["backtrack"](home.manager, home.manager.clusters["aurora"], {}))
        assert "The backtrack failed: the binary log is on" in home.list_events()


def test_an_api_cluster_inherits_the_redo_limit_but_not_the_windows(home):
    home.create_cluster("shop", BackupRetentionPeriod=35)
    values = {"redo_limit_bytes": 64 << 30, "shorten_windows_when_full": False, "backup_retention_s": 5.0}
    cluster = home.manager.clusters["shop"]
    configure(cluster, (), ClusterConfig(**values, said=frozenset(values)))
    config = cli.load_config(find_config_path(cluster.directory))
    assert {name: getattr(config, name) for name in values} == values | {"backup_retention_s": 35 * 86_400}
