"""IAM's actions on users and their access keys."""

from __future__ import annotations

import time
from functools import partial

from aurora_mysql.iam.document import AccessKey
from aurora_mysql.iam.identities import generate_id, generate_secret, get_groups
from aurora_mysql.iam.trust import rename_principal
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.iam.entities import (
    PAGING,
    USER,
    build_page,
    check_quota,
    no_such_entity,
)
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("iam")

MAX_KEYS_PER_USER = 2


@SERVICE.action("CreateUser", "UserName Path Tags", USER.list_new_arns)
async def create_user(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, _ = USER.add(call, document)
    return {"User": USER.describe(document, name)}


@SERVICE.action("GetUser", "UserName", USER.list_arns)
async def get_user(call: Call) -> Params:
    document = call.manager.document
    return {"User": USER.describe(document, USER.find(call, document)[0])}


@SERVICE.action("ListUsers", f"PathPrefix {PAGING}")
async def list_users(call: Call) -> Params:
    users = [USER.describe(call.manager.document, name) for name in USER.list_names(call)]
    return build_page(call, "Users", users, "UserName")


@SERVICE.action("UpdateUser", "UserName NewUserName NewPath", USER.list_arns)
async def update_user(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, user = USER.find(call, document)
        new_name, renamed = USER.rename(call, document)
        arn = renamed["arn"]
        for key in _list_keys(document, name).values():
            key["user"] = new_name
        for role in document["iam"]["roles"].values():
            role["trust"] = rename_principal(role["trust"], user["arn"], arn)
        tags = list_tags(document, user["arn"])
        remove_tags(document, user["arn"])
        add_tags(document, arn, tags)
    return {}


@SERVICE.action("DeleteUser", "UserName", USER.list_arns)
async def delete_user(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, user = USER.find(call, document)
        if get_groups(user):
            raise ApiError("DeleteConflict", f"Remove {name} from all groups first.")
        if _list_keys(document, name):
            raise ApiError("DeleteConflict", f"Delete the access keys of {name} first.")
        USER.remove(call, document)
    return {}


@SERVICE.action("CreateAccessKey", "UserName", USER.list_arns)
async def create_access_key(call: Call) -> Params:
    async with call.manager.store.change() as document:
        name, _ = USER.find(call, document)
        check_quota(len(_list_keys(document, name)) + 1, MAX_KEYS_PER_USER, "access keys per user")
        key_id = generate_id("AKIA")
        key: AccessKey = {"user": name, "secret": generate_secret(), "status": "Active", "created_s": time.time()}
        document["iam"]["keys"][key_id] = key
    return {"AccessKey": _describe_key(key_id, key) | {"SecretAccessKey": key["secret"]}}


@SERVICE.action("ListAccessKeys", f"UserName {PAGING}", USER.list_arns)
async def list_access_keys(call: Call) -> Params:
    document = call.manager.document
    keys = _list_keys(document, USER.find(call, document)[0])
    described = [_describe_key(key_id, key) for key_id, key in keys.items()]
    return build_page(call, "AccessKeyMetadata", described, "CreateDate", "AccessKeyId")


@SERVICE.action("UpdateAccessKey", "UserName AccessKeyId Status", USER.list_arns)
async def update_access_key(call: Call) -> Params:
    if call.params["Status"] not in ("Active", "Inactive"):
        raise InvalidParameter("Status must be Active or Inactive.")
    async with call.manager.store.change() as document:
        _find_key(call, document)["status"] = call.params["Status"]
    return {}


@SERVICE.action("DeleteAccessKey", "UserName AccessKeyId", USER.list_arns)
async def delete_access_key(call: Call) -> Params:
    async with call.manager.store.change() as document:
        _find_key(call, document)
        del document["iam"]["keys"][call.params["AccessKeyId"]]
    return {}


async def list_other_credentials(member: str, call: Call) -> Params:
    """Return an empty list, because a user has only access keys. Terraform asks before it deletes a user by force."""
    USER.find(call, call.manager.document)
    return build_page(call, member, [])


for _member in ("SSHPublicKeys", "MFADevices", "ServiceSpecificCredentials"):
    SERVICE.action(f"List{_member}", f"UserName {PAGING}", USER.list_arns)(partial(list_other_credentials, _member))
SERVICE.action("ListSigningCertificates", f"UserName {PAGING}", USER.list_arns)(
    partial(list_other_credentials, "Certificates")
)


@SERVICE.action("ListVirtualMFADevices", f"AssignmentStatus {PAGING}")
async def list_virtual_mfa_devices(call: Call) -> Params:
    return build_page(call, "VirtualMFADevices", [])


@SERVICE.action("DeleteLoginProfile", "UserName", USER.list_arns)
async def delete_login_profile(call: Call) -> Params:
    """Report that the user has no console password, because none can be set."""
    raise no_such_entity(f"The login profile of {USER.find(call, call.manager.document)[0]}")


def _list_keys(document: Document, user: str) -> dict[str, AccessKey]:
    return {key_id: key for key_id, key in document["iam"]["keys"].items() if key["user"] == user}


def _find_key(call: Call, document: Document) -> AccessKey:
    """Return the requested key if it belongs to the user on whom the caller has permission. Raises ApiError."""
    key = _list_keys(document, USER.find(call, document)[0]).get(call.params["AccessKeyId"])
    if key is None:
        raise no_such_entity(f"The access key with id {call.params['AccessKeyId']}")
    return key


def _describe_key(key_id: str, key: AccessKey) -> Params:
    return {"UserName": key["user"], "AccessKeyId": key_id, "Status": key["status"], "CreateDate": key["created_s"]}
