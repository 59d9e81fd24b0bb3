"""The tag actions, for every kind of RDS resource in `hooks.RESOURCE_KINDS`."""

from __future__ import annotations

from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.rds.hooks import RESOURCE_KINDS
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND, format_arn, resolve_name
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("rds")


def add_initial_tags(call: Call, document: Document, arn: str, params: Params) -> None:
    """Add the `Tags` of a request that creates a resource. As in AWS, that needs the permission to add tags."""
    if params.get("Tags"):
        call.require("rds:AddTagsToResource", arn)
        add_tags(document, arn, params["Tags"])


def _find_resource(call: Call) -> list[str]:
    return [call.params["ResourceName"].lower()]


def _require_resource(call: Call, document: Document) -> str:
    """Return the ARN in `ResourceName`. Raises ApiError unless that resource exists."""
    [arn], prefix = _find_resource(call), call.manager.format_arn("rds", "")
    kind = next((kind for kind in RESOURCE_KINDS if arn.startswith(format_arn(call.manager, kind, ""))), None)
    if kind is None:
        kinds = ", ".join(kind for kind in RESOURCE_KINDS if kind != GLOBAL_KIND)
        raise InvalidParameter(f"ResourceName must be {prefix}KIND:NAME with one of {kinds}, or a GlobalClusterArn.")
    name = resolve_name(call.manager, kind, arn)
    if not RESOURCE_KINDS[kind].exists(document, name):
        raise ApiError(RESOURCE_KINDS[kind].not_found, f"{arn[:300]} not found.", status=404)
    return arn


@SERVICE.action("ListTagsForResource", "ResourceName", _find_resource)
async def list_tags_for_resource(call: Call) -> Params:
    document = call.manager.document
    return {"TagList": list_tags(document, _require_resource(call, document))}


@SERVICE.action("AddTagsToResource", "ResourceName Tags", _find_resource)
async def add_tags_to_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        add_tags(document, _require_resource(call, document), call.params["Tags"])
    return {}


@SERVICE.action("RemoveTagsFromResource", "ResourceName TagKeys", _find_resource)
async def remove_tags_from_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        remove_tags(document, _require_resource(call, document), call.params["TagKeys"])
    return {}
