"""The Security Token Service."""

from __future__ import annotations

import re
import time

from aurora_mysql.iam.identities import Principal, generate_id, generate_secret
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import AccessDenied, InvalidParameter
from aurora_mysql.manager.core.models import Params

SERVICE = Service("sts")

#: The default duration of a session, and the longest one that a session of another role may request.
_DEFAULT_DURATION_S = 3600


@SERVICE.action("GetCallerIdentity", "", resources=lambda _: ())
async def get_caller_identity(call: Call) -> Params:
    """Return who signed the request. As in AWS, this needs no permission."""
    assert call.principal is not None
    return {"UserId": call.principal.user_id, "Account": call.manager.account, "Arn": call.principal.arn}


@SERVICE.action("AssumeRole", "RoleArn RoleSessionName DurationSeconds ExternalId", resources=lambda _: ())
async def assume_role(call: Call) -> Params:
    """Return temporary credentials. The handler authorizes the call, because a trust policy alone may allow it."""
    manager, caller, params = call.manager, call.principal, call.params
    assert caller is not None
    name = params["RoleArn"].rpartition("/")[2]
    role = manager.document["iam"]["roles"].get(name)
    context = call.build_context(call.action, params["RoleArn"])
    if role is None or role["arn"] != params["RoleArn"] or not manager.identities.may_assume(caller, role, context):
        raise AccessDenied(caller.arn, "sts:AssumeRole", params["RoleArn"])
    if not re.fullmatch(r"[\w+=,.@-]{2,64}", params["RoleSessionName"], re.ASCII):
        raise InvalidParameter("RoleSessionName has 2 to 64 letters, digits and characters of _+=,.@-")
    duration_s = params.get("DurationSeconds", _DEFAULT_DURATION_S)
    max_duration_s = _DEFAULT_DURATION_S if caller.kind == "roles" else role["max_session_s"]
    if duration_s > max_duration_s:
        raise InvalidParameter(f"DurationSeconds is at most {max_duration_s} for this role and caller.")
    arn = manager.format_arn("sts", f"assumed-role/{name}/{params['RoleSessionName']}")
    session = Principal("roles", name, role["id"], arn)
    key_id, secret, expires_s = generate_id("ASIA"), generate_secret(), int(time.time()) + duration_s
    token = manager.identities.seal_session_token(session, key_id, secret, expires_s)
    return {
        "Credentials": {
            "AccessKeyId": key_id,
            "SecretAccessKey": secret,
            "SessionToken": token,
            "Expiration": expires_s,
        },
        "AssumedRoleUser": {"AssumedRoleId": session.user_id, "Arn": arn},
    }
