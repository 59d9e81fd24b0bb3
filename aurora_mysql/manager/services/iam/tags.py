"""IAM's actions on the tags of users, roles and managed policies."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.iam.document import Entity, ManagedPolicy
from aurora_mysql.manager.core.context import Call, FindResources, Service
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.iam.entities import (
    PAGING,
    ROLE,
    USER,
    build_page,
    find_own_policy,
    find_policy,
    list_policy_arns,
)
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("iam")

#: Returns the record that a request names.
_Find = Callable[[Call, Document], Entity | ManagedPolicy]


def _register(title: str, parameter: str, resources: FindResources, find: _Find) -> None:
    @SERVICE.action(f"Tag{title}", f"{parameter} Tags", resources)
    async def tag(call: Call) -> Params:
        async with call.manager.store.change() as document:
            add_tags(document, find(call, document)["arn"], call.params["Tags"])
        return {}

    @SERVICE.action(f"Untag{title}", f"{parameter} TagKeys", resources)
    async def untag(call: Call) -> Params:
        async with call.manager.store.change() as document:
            remove_tags(document, find(call, document)["arn"], call.params["TagKeys"])
        return {}


def _register_listing(title: str, parameter: str, resources: FindResources, find: _Find) -> None:
    @SERVICE.action(f"List{title}Tags", f"{parameter} {PAGING}", resources)
    async def list_all(call: Call) -> Params:
        document = call.manager.document
        return build_page(call, "Tags", list_tags(document, find(call, document)["arn"]), "Key")


for _add in (_register, _register_listing):
    _add("User", "UserName", USER.list_arns, lambda call, document: USER.find(call, document)[1])
    _add("Role", "RoleName", ROLE.list_arns, lambda call, document: ROLE.find(call, document)[1])
_register("Policy", "PolicyArn", list_policy_arns, lambda call, doc: find_own_policy(doc, call.params["PolicyArn"]))
_register_listing("Policy", "PolicyArn", list_policy_arns, lambda call, doc: find_policy(doc, call.params["PolicyArn"]))
