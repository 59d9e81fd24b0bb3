"""IAM's actions on roles and their trust policies."""

from __future__ import annotations

from aurora_mysql.iam.document import Entity
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.iam.entities import (
    PAGING,
    ROLE,
    build_page,
    check_description,
    check_policy,
    encode_policy,
)
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("iam")

DEFAULT_SESSION_S, MAX_SESSION_S = 3600, 12 * 3600


@SERVICE.action(
    "CreateRole", "RoleName Path AssumeRolePolicyDocument Description MaxSessionDuration Tags", ROLE.list_new_arns
)
async def create_role(call: Call) -> Params:
    trust = check_policy(call.params["AssumeRolePolicyDocument"], is_trust_policy=True)
    async with call.manager.store.change() as document:
        name, role = ROLE.add(call, document)
        role |= {"trust": trust, "description": "", "max_session_s": DEFAULT_SESSION_S}
        _apply_options(role, call.params)
    return {"Role": _describe(document, name)}


@SERVICE.action("GetRole", "RoleName", ROLE.list_arns)
async def get_role(call: Call) -> Params:
    document = call.manager.document
    return {"Role": _describe(document, ROLE.find(call, document)[0])}


@SERVICE.action("ListRoles", f"PathPrefix {PAGING}")
async def list_roles(call: Call) -> Params:
    roles = [_describe(call.manager.document, name) for name in ROLE.list_names(call)]
    return build_page(call, "Roles", roles, "RoleName")


@SERVICE.action("UpdateRole", "RoleName Description MaxSessionDuration", ROLE.list_arns)
async def update_role(call: Call) -> Params:
    async with call.manager.store.change() as document:
        _apply_options(ROLE.find(call, document)[1], call.params)
    return {}


@SERVICE.action("UpdateRoleDescription", "RoleName Description", ROLE.list_arns)
async def update_role_description(call: Call) -> Params:
    await update_role(call)
    return await get_role(call)


@SERVICE.action("UpdateAssumeRolePolicy", "RoleName PolicyDocument", ROLE.list_arns)
async def update_assume_role_policy(call: Call) -> Params:
    trust = check_policy(call.params["PolicyDocument"], is_trust_policy=True)
    async with call.manager.store.change() as document:
        ROLE.find(call, document)[1]["trust"] = trust
    return {}


@SERVICE.action("DeleteRole", "RoleName", ROLE.list_arns)
async def delete_role(call: Call) -> Params:
    async with call.manager.store.change() as document:
        ROLE.remove(call, document)
    return {}


@SERVICE.action("ListInstanceProfilesForRole", f"RoleName {PAGING}", ROLE.list_arns)
async def list_instance_profiles_for_role(call: Call) -> Params:
    """Return no instance profiles, because none can be created. Terraform asks before it deletes a role."""
    ROLE.find(call, call.manager.document)
    return build_page(call, "InstanceProfiles", [])


def _apply_options(role: Entity, params: Params) -> None:
    if "Description" in params:
        role["description"] = check_description(params["Description"])
    role["max_session_s"] = params.get("MaxSessionDuration", role["max_session_s"])
    if role["max_session_s"] > MAX_SESSION_S:
        raise InvalidParameter(f"MaxSessionDuration is at most {MAX_SESSION_S}.")


def _describe(document: Document, name: str) -> Params:
    role = document["iam"]["roles"][name]
    return ROLE.describe(document, name) | {
        "AssumeRolePolicyDocument": encode_policy(role["trust"]),
        "Description": role["description"] or None,
        "MaxSessionDuration": role["max_session_s"],
    }
