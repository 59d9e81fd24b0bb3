"""IAM's actions that give users, groups and roles their inline and attached policies."""

from __future__ import annotations

from functools import partial

from aurora_mysql.iam.document import Entity
from aurora_mysql.iam.identities import get_inline_policies
from aurora_mysql.iam.policies import MAX_POLICY_CHARS, count_chars
from aurora_mysql.iam.stored_policies import unwrap_policy
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.iam.entities import (
    KINDS,
    PAGING,
    Kind,
    build_page,
    check_name,
    check_policy,
    check_quota,
    encode_policy,
    find_name,
    find_policy,
    has_path_prefix,
    no_such_entity,
)

SERVICE = Service("iam")

MAX_ATTACHED_POLICIES = 20


async def put_inline_policy(kind: Kind, call: Call) -> Params:
    name, text = check_name(call.params["PolicyName"], 128), check_policy(call.params["PolicyDocument"])
    async with call.manager.store.change() as document:
        _, entity = kind.find(call, document)
        entity["policies"][find_name(entity["policies"], name) or name] = text
        chars = sum(count_chars(unwrap_policy(policy)) for policy in get_inline_policies(entity).values())
        check_quota(chars, MAX_POLICY_CHARS, f"characters in the inline policies of a {kind.title.lower()}")
    return {}


async def get_inline_policy(kind: Kind, call: Call) -> Params:
    owner, entity = kind.find(call, call.manager.document)
    name = _find_inline_name(call, entity)
    return {f"{kind.title}Name": owner, "PolicyName": name, "PolicyDocument": encode_policy(entity["policies"][name])}


async def list_inline_policies(kind: Kind, call: Call) -> Params:
    return build_page(call, "PolicyNames", sorted(get_inline_policies(kind.find(call, call.manager.document)[1])))


async def delete_inline_policy(kind: Kind, call: Call) -> Params:
    async with call.manager.store.change() as document:
        _, entity = kind.find(call, document)
        del entity["policies"][_find_inline_name(call, entity)]
    return {}


async def attach_policy(kind: Kind, call: Call) -> Params:
    async with call.manager.store.change() as document:
        attached = kind.find(call, document)[1]["attached"]
        policy = find_policy(document, call.params["PolicyArn"])
        if policy["arn"] not in attached:
            attached.append(policy["arn"])
        # An older manager fails on a built-in policy that it doesn't know, unless the state has a copy.
        document["iam"]["policies"].setdefault(policy["arn"], policy)
        check_quota(len(attached), MAX_ATTACHED_POLICIES, f"policies per {kind.title.lower()}")
    return {}


async def list_attached_policies(kind: Kind, call: Call) -> Params:
    document = call.manager.document
    policies = (find_policy(document, arn) for arn in kind.find(call, document)[1]["attached"])
    found = [{"PolicyName": p["name"], "PolicyArn": p["arn"]} for p in policies if has_path_prefix(call, p)]
    return build_page(call, "AttachedPolicies", found, "PolicyArn")


async def detach_policy(kind: Kind, call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, entity = kind.find(call, document)
        if (arn := call.params["PolicyArn"]) not in entity["attached"]:
            raise no_such_entity(f"The attachment of policy {arn} to {name}")
        entity["attached"].remove(arn)
    return {}


def _find_inline_name(call: Call, entity: Entity) -> str:
    if (name := find_name(get_inline_policies(entity), call.params["PolicyName"])) is None:
        raise no_such_entity(f"The inline policy with name {call.params['PolicyName']}")
    return name


def _register(kind: Kind) -> None:
    title = kind.title
    for name, accepts, handler in (
        (f"Put{title}Policy", "PolicyName PolicyDocument", put_inline_policy),
        (f"Get{title}Policy", "PolicyName", get_inline_policy),
        (f"List{title}Policies", PAGING, list_inline_policies),
        (f"Delete{title}Policy", "PolicyName", delete_inline_policy),
        (f"Attach{title}Policy", "PolicyArn", attach_policy),
        (f"ListAttached{title}Policies", f"PathPrefix {PAGING}", list_attached_policies),
        (f"Detach{title}Policy", "PolicyArn", detach_policy),
    ):
        SERVICE.action(name, f"{title}Name {accepts}", kind.list_arns)(partial(handler, kind))


for _kind in KINDS:
    _register(_kind)
