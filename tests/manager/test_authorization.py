"""Walk every registered action, and check that it is refused without a valid signature and without permission."""

from __future__ import annotations

from contextlib import closing

import pytest
from botocore import UNSIGNED, xform_name
from botocore.exceptions import ClientError

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.manager.registry import SERVICES
from tests.support.iam import create_user
from tests.support.manager import ManagerProcess
from tests.support.shapes import build_value

pytestmark = pytest.mark.cluster

UNSIGNED_CODES = ("MissingAuthenticationToken", "MissingAuthenticationTokenException")
WRONG_SIGNATURE_CODES = ("SignatureDoesNotMatch", "InvalidSignatureException")
DENIED_CODES = (
    "AccessDenied",
    "AccessDeniedException",
    "UnauthorizedOperation",
    "AuthorizationError",
    "NotAuthorizedException",
)
#: As in AWS, anyone with valid credentials may ask who they are.
OPEN_ACTIONS = {("sts", "GetCallerIdentity")}


@pytest.fixture(scope="module")
def idle_manager(tmp_path_factory):
    """Return a manager without clusters, whose state changes only through requests."""
    with closing(ManagerProcess(tmp_path_factory.mktemp("idle"))) as manager:
        yield manager.start()
        manager.assert_clean_log()


def call(client, name, params):
    try:
        getattr(client, xform_name(name))(**params)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "success"


def list_requests(shape):
    """Return the minimal parameters, and ones that also have empty lists, which must not make a check vanish."""
    minimal = build_value(shape)
    members = {} if shape is None else shape.members
    lists = (name for name, member in members.items() if member.type_name == "list" and not member.metadata.get("min"))
    empty = {name: [] for name in lists if name not in minimal}
    return [minimal, minimal | empty] if empty else [minimal]


@pytest.mark.parametrize("service", sorted({service.name for service in SERVICES if service.actions}))
def test_every_action_needs_a_signature_and_permission(idle_manager, service):
    manager = idle_manager
    callers = [
        (manager.client(service, signature_version=UNSIGNED), UNSIGNED_CODES),
        (manager.client(service, secret="wrong"), WRONG_SIGNATURE_CODES),
    ]
    nobody = manager.client(service, *create_user(manager.client("iam"), f"nobody-{service}"))
    state_path = ManagerDir(DataDir(manager.data_dir)).state_path
    state, wrong = state_path.read_bytes(), []
    for name in (name for group in SERVICES if group.name == service for name in group.actions):
        requests = list_requests(nobody.meta.service_model.operation_model(name).input_shape)
        expected = ("success",) if (service, name) in OPEN_ACTIONS else DENIED_CODES
        attempts = [(client, requests[0], codes) for client, codes in callers]
        for client, params, codes in (*attempts, *((nobody, params, expected) for params in requests)):
            if (code := call(client, name, params)) not in codes:
                wrong.append(f"{name} {params}: {code} instead of {codes[0]}")
    assert not wrong, "\n".join(wrong)
    assert state_path.read_bytes() == state
