"""IAM's actions on groups and their members. permissions.py has the actions on a group's policies."""

from __future__ import annotations

from aurora_mysql.iam.document import Entity
from aurora_mysql.iam.identities import get_groups, set_groups
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.iam.entities import (
    GROUP,
    PAGING,
    USER,
    build_page,
    check_quota,
    no_such_entity,
)
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("iam")

MAX_GROUPS_PER_USER = 10


@SERVICE.action("CreateGroup", "GroupName Path", GROUP.list_new_arns)
async def create_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, _ = GROUP.add(call, document)
    return {"Group": GROUP.describe(document, name)}


@SERVICE.action("GetGroup", f"GroupName {PAGING}", GROUP.list_arns)
async def get_group(call: Call) -> Params:
    document = call.manager.document
    name, _ = GROUP.find(call, document)
    users = [USER.describe(document, member) | {"Tags": None} for member in _list_members(document, name)]
    return {"Group": GROUP.describe(document, name), **build_page(call, "Users", users, "UserName")}


@SERVICE.action("ListGroups", f"PathPrefix {PAGING}")
async def list_groups(call: Call) -> Params:
    groups = [GROUP.describe(call.manager.document, name) for name in GROUP.list_names(call)]
    return build_page(call, "Groups", groups, "GroupName")


@SERVICE.action("UpdateGroup", "GroupName NewGroupName NewPath", GROUP.list_arns)
async def update_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, _ = GROUP.find(call, document)
        new_name, _ = GROUP.rename(call, document)
        for user in _list_members(document, name).values():
            set_groups(user, [new_name if group == name else group for group in get_groups(user)])
    return {}


@SERVICE.action("DeleteGroup", "GroupName", GROUP.list_arns)
async def delete_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, _ = GROUP.find(call, document)
        if _list_members(document, name):
            raise ApiError("DeleteConflict", f"Remove the users from {name} first.")
        GROUP.remove(call, document)
    return {}


@SERVICE.action("AddUserToGroup", "GroupName UserName", GROUP.list_arns)
async def add_user_to_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        (name, _), (_, user) = GROUP.find(call, document), USER.find(call, document)
        set_groups(user, sorted({*get_groups(user), name}))
        check_quota(len(get_groups(user)), MAX_GROUPS_PER_USER, "groups per user")
    return {}


@SERVICE.action("RemoveUserFromGroup", "GroupName UserName", GROUP.list_arns)
async def remove_user_from_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        (name, _), (member, user) = GROUP.find(call, document), USER.find(call, document)
        if name not in get_groups(user):
            raise no_such_entity(f"The membership of {member} in {name}")
        set_groups(user, [group for group in get_groups(user) if group != name])
    return {}


@SERVICE.action("ListGroupsForUser", f"UserName {PAGING}", USER.list_arns)
async def list_groups_for_user(call: Call) -> Params:
    document = call.manager.document
    groups = [GROUP.describe(document, name) for name in get_groups(USER.find(call, document)[1])]
    return build_page(call, "Groups", groups, "GroupName")


def _list_members(document: Document, group: str) -> dict[str, Entity]:
    return {name: user for name, user in USER.get_table(document).items() if group in get_groups(user)}
