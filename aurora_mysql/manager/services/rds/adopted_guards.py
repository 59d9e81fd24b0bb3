"""Turn the guards that a home cluster has before its manager knows it into groups, so that they stay in force.

A restored cluster or a clone has such guards, and so has a cluster whose manager's state was moved away or lost.
"""

from __future__ import annotations

from aurora_mysql.cluster.state.guards import Guards
from aurora_mysql.manager.services.ec2.groups import add_group
from aurora_mysql.manager.services.ec2.resources import generate_id
from aurora_mysql.manager.services.ec2.rule_actions import MAX_RULES_PER_GROUP
from aurora_mysql.manager.services.ec2.rules import parse_rule
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.network import SecurityGroupRule
from aurora_mysql.network.firewall import Rule

_DESCRIPTION = "Inherited from the cluster's source"


def adopt_guards(document: Document, cluster: ClusterRecord, guards: Guards) -> None:
    """Create groups with `guards` and attach them to the cluster, inside a `store.change()`."""
    attributes = cluster["attributes"]
    name = f"inherited-{attributes['DbClusterResourceId'][-8:].lower()}"
    if guards.rules is not None:
        # Without rules there is still one group, which allows nobody.
        for number, start in enumerate(range(0, len(guards.rules) or 1, MAX_RULES_PER_GROUP), start=1):
            rules = [_build_rule(rule) for rule in guards.rules[start : start + MAX_RULES_PER_GROUP]]
            group_id = add_group(document, f"{name}-{number}", _DESCRIPTION, rules)
            attributes["VpcSecurityGroups"].append({"VpcSecurityGroupId": group_id, "Status": "active"})
    if guards.parameters:
        hooks.GROUP_BUILDERS["cluster-pg"](document, name, _DESCRIPTION, guards.parameters | guards.formulas)
        attributes["DBClusterParameterGroup"] = name
    if guards.forwards_writes:
        attributes["LocalWriteForwardingStatus"] = "enabled"


def _build_rule(rule: Rule) -> SecurityGroupRule:
    network, first, last = rule
    source = {"CidrIpv6" if ":" in network else "CidrIpv4": network}
    parsed = parse_rule({"IpProtocol": "tcp", "FromPort": first, "ToPort": last, **source})
    return {**parsed, "SecurityGroupRuleId": generate_id("sgr"), "IsEgress": False}
