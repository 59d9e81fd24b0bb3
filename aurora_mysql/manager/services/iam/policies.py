"""IAM's actions on managed policies and their versions."""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Iterator

from aurora_mysql.iam.document import ManagedPolicy
from aurora_mysql.iam.identities import generate_id
from aurora_mysql.iam.managed_policies import AWS_POLICIES
from aurora_mysql.iam.policies import PolicyError, validate_policy
from aurora_mysql.iam.stored_policies import unwrap_policy
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import list_tags, remove_tags
from aurora_mysql.manager.services.iam.entities import (
    KINDS,
    MAX_ENTITIES,
    PAGING,
    add_initial_tags,
    build_page,
    check_description,
    check_name,
    check_path,
    check_policy,
    check_quota,
    encode_policy,
    find_name,
    find_own_policy,
    find_policy,
    has_path_prefix,
    list_own_policies,
    list_policy_arns,
    no_such_entity,
)
from aurora_mysql.manager.tables.document import Document

log = logging.getLogger(__name__)

SERVICE = Service("iam")

MAX_VERSIONS = 5


def _list_new_arns(call: Call) -> list[str]:
    return [call.manager.format_arn("iam", f"policy{call.params.get('Path', '/')}{call.params['PolicyName']}")]


@SERVICE.action("CreatePolicy", "PolicyName Path PolicyDocument Description Tags", _list_new_arns)
async def create_policy(call: Call) -> Params:
    params, (arn,) = call.params, _list_new_arns(call)
    policy: ManagedPolicy = {
        "name": check_name(params["PolicyName"], 128),
        "id": generate_id("ANPA", 17),
        "arn": arn,
        "path": check_path(params.get("Path", "/")),
        "description": check_description(params.get("Description", "")),
        "created_s": time.time(),
        "versions": {},
        "versions_created_s": {},
        "last_version": 0,
    }
    policy["default"] = _add_version(policy, params["PolicyDocument"])
    async with call.manager.store.change() as document:
        policies = list_own_policies(document)
        if find_name((other["name"] for other in policies.values()), policy["name"]) is not None:
            raise ApiError("EntityAlreadyExists", f"A policy with name {policy['name']} already exists.")
        check_quota(len(policies) + 1, MAX_ENTITIES, "managed policies")
        document["iam"]["policies"][arn] = policy
        add_initial_tags(call, document, "Policy", arn)
    return {"Policy": _describe(document, policy, 0)}


@SERVICE.action("GetPolicy", "PolicyArn", list_policy_arns)
async def get_policy(call: Call) -> Params:
    document, arn = call.manager.document, call.params["PolicyArn"]
    return {"Policy": _describe(document, find_policy(document, arn), _count_attachments(document)[arn])}


@SERVICE.action("ListPolicies", f"Scope OnlyAttached PathPrefix {PAGING}")
async def list_policies(call: Call) -> Params:
    document = call.manager.document
    own, counts = list_own_policies(document), _count_attachments(document)
    policies = {"Local": own, "AWS": AWS_POLICIES, "All": own | AWS_POLICIES}.get(call.params.get("Scope", "All"))
    if policies is None:
        raise InvalidParameter("Scope must be All, AWS or Local.")
    found = [
        _describe(document, policy, counts[arn])
        for arn, policy in sorted(policies.items())
        if has_path_prefix(call, policy) and (counts[arn] or not call.params.get("OnlyAttached"))
    ]
    return build_page(call, "Policies", found, "Arn")


@SERVICE.action("DeletePolicy", "PolicyArn", list_policy_arns)
async def delete_policy(call: Call) -> Params:
    arn = call.params["PolicyArn"]
    async with call.manager.store.change() as document:
        if len(find_own_policy(document, arn)["versions"]) > 1:
            raise ApiError("DeleteConflict", "Delete the policy's versions other than the default first.")
        if _count_attachments(document)[arn]:
            raise ApiError("DeleteConflict", "Detach the policy from all users, groups and roles first.")
        remove_tags(document, arn)
        del document["iam"]["policies"][arn]
    return {}


@SERVICE.action("ListEntitiesForPolicy", "PolicyArn EntityFilter PathPrefix", list_policy_arns)
async def list_entities_for_policy(call: Call) -> Params:
    document = call.manager.document
    arn = find_policy(document, call.params["PolicyArn"])["arn"]
    result: Params = {"IsTruncated": False}
    for kind in KINDS:
        table = kind.get_table(document)
        names = kind.list_names(call) if call.params.get("EntityFilter", kind.title) == kind.title else []
        result[f"Policy{kind.title}s"] = [
            {f"{kind.title}Name": name, f"{kind.title}Id": table[name]["id"]}
            for name in names
            if arn in table[name]["attached"]
        ]
    return result


@SERVICE.action("CreatePolicyVersion", "PolicyArn PolicyDocument SetAsDefault", list_policy_arns)
async def create_policy_version(call: Call) -> Params:
    async with call.manager.store.change() as document:
        policy = find_own_policy(document, call.params["PolicyArn"])
        version = _add_version(policy, call.params["PolicyDocument"])
        if call.params.get("SetAsDefault"):
            policy["default"] = version
    return {"PolicyVersion": _describe_version(policy, version)}


@SERVICE.action("GetPolicyVersion", "PolicyArn VersionId", list_policy_arns)
async def get_policy_version(call: Call) -> Params:
    policy = find_policy(call.manager.document, call.params["PolicyArn"])
    version = _find_version(call, policy)
    text = encode_policy(policy["versions"][version])
    return {"PolicyVersion": _describe_version(policy, version) | {"Document": text}}


@SERVICE.action("ListPolicyVersions", f"PolicyArn {PAGING}", list_policy_arns)
async def list_policy_versions(call: Call) -> Params:
    policy = find_policy(call.manager.document, call.params["PolicyArn"])
    versions = [_describe_version(policy, version) for version in reversed(policy["versions"])]
    return build_page(call, "Versions", versions, "CreateDate", "VersionId", is_descending=True)


@SERVICE.action("SetDefaultPolicyVersion", "PolicyArn VersionId", list_policy_arns)
async def set_default_policy_version(call: Call) -> Params:
    async with call.manager.store.change() as document:
        policy = find_own_policy(document, call.params["PolicyArn"])
        policy["default"] = _find_version(call, policy)
    return {}


@SERVICE.action("DeletePolicyVersion", "PolicyArn VersionId", list_policy_arns)
async def delete_policy_version(call: Call) -> Params:
    async with call.manager.store.change() as document:
        policy = find_own_policy(document, call.params["PolicyArn"])
        if (version := _find_version(call, policy)) == policy["default"]:
            raise ApiError("DeleteConflict", "The default version can only be deleted together with its policy.")
        del policy["versions"][version], policy["versions_created_s"][version]
    return {}


async def _report_invalid_policies(manager: Manager) -> None:
    """Log each stored policy that would be refused as a new one. Its valid parts still apply."""
    for title, text, is_trust_policy in _list_stored_policies(manager.document):
        try:
            validate_policy(unwrap_policy(text), is_trust_policy)
        except PolicyError as error:
            log.warning("correct the %s: %s", title, error)


SERVICE.on_start.append(_report_invalid_policies)


def _list_stored_policies(document: Document) -> Iterator[tuple[str, str, bool]]:
    """Yield a title and the text of each policy, and whether it is a trust policy."""
    for entity in (entity for kind in KINDS for entity in kind.get_table(document).values()):
        for name, text in entity["policies"].items():
            yield f"inline policy {name} of {entity['arn']}", text, False
        if "trust" in entity:
            yield f"trust policy of {entity['arn']}", entity["trust"], True
    for arn, policy in list_own_policies(document).items():
        yield f"policy {arn}", policy["versions"][policy["default"]], False


def _add_version(policy: ManagedPolicy, text: str) -> str:
    """Add a version and return its id, which no deleted version has had. Raises ApiError."""
    check_quota(len(policy["versions"]) + 1, MAX_VERSIONS, "versions per policy")
    policy["last_version"] += 1
    version = f"v{policy['last_version']}"
    policy["versions"][version], policy["versions_created_s"][version] = check_policy(text), time.time()
    return version


def _find_version(call: Call, policy: ManagedPolicy) -> str:
    version: str = call.params["VersionId"]
    if version not in policy["versions"]:
        raise no_such_entity(f"Version {version} of policy {policy['arn']}")
    return version


def _count_attachments(document: Document) -> Counter[str]:
    entities = (entity for kind in KINDS for entity in kind.get_table(document).values())
    return Counter(arn for entity in entities for arn in entity["attached"])


def _describe(document: Document, policy: ManagedPolicy, attachment_count: int) -> Params:
    return {
        "PolicyName": policy["name"],
        "PolicyId": policy["id"],
        "Arn": policy["arn"],
        "Path": policy["path"],
        "Description": policy["description"] or None,
        "DefaultVersionId": policy["default"],
        "AttachmentCount": attachment_count,
        "PermissionsBoundaryUsageCount": 0,
        "IsAttachable": True,
        "CreateDate": policy["created_s"],
        "UpdateDate": max(policy["versions_created_s"].values()),
        "Tags": list_tags(document, policy["arn"]) or None,
    }


def _describe_version(policy: ManagedPolicy, version: str) -> Params:
    return {
        "VersionId": version,
        "IsDefaultVersion": version == policy["default"],
        "CreateDate": policy["versions_created_s"][version],
    }
