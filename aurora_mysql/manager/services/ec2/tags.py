"""The tag actions of EC2."""

from __future__ import annotations

from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.ec2.groups import list_groups
from aurora_mysql.manager.services.ec2.resources import KINDS, LISTING, format_arn, get_kind, select_page
from aurora_mysql.manager.services.ec2.vpc import list_resource_ids
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("ec2")


def _list_ids(manager: Manager, document: Document) -> list[str]:
    groups = list_groups(document)
    rule_ids = (rule["SecurityGroupRuleId"] for group in groups.values() for rule in group["rules"])
    return [*list_resource_ids(manager), *groups, *rule_ids]


def _find_resources(call: Call) -> list[str]:
    return [format_arn(call.manager, resource_id) for resource_id in call.params["Resources"]] or ["*"]


def _require_resources(call: Call, document: Document) -> list[str]:
    """Return the ARNs of `Resources`. Raises ApiError unless they all exist."""
    if unknown := set(call.params["Resources"]).difference(_list_ids(call.manager, document)):
        kind = get_kind(min(unknown))
        raise ApiError(
            "InvalidID" if kind is None else kind.not_found, f"The ID {min(unknown)[:100]!r} does not exist."
        )
    return [format_arn(call.manager, resource_id) for resource_id in call.params["Resources"]]


@SERVICE.action("CreateTags", "Resources Tags", _find_resources)
async def create_tags(call: Call) -> Params:
    async with call.manager.store.change() as document:
        for arn in _require_resources(call, document):
            add_tags(document, arn, call.params["Tags"])
    return {}


@SERVICE.action("DeleteTags", "Resources Tags", _find_resources)
async def delete_tags(call: Call) -> Params:
    """Remove all tags, or the given ones. A tag that is given with a value is removed only if it has that value."""
    wanted = {tag.get("Key"): tag.get("Value") for tag in call.params.get("Tags", ())}
    async with call.manager.store.change() as document:
        for arn in _require_resources(call, document):
            tags = list_tags(document, arn)
            if wanted:
                tags = [tag for tag in tags if tag["Key"] in wanted and wanted[tag["Key"]] in (None, tag["Value"])]
            remove_tags(document, arn, [tag["Key"] for tag in tags])
    return {}


@SERVICE.action("DescribeTags", LISTING)
async def describe_tags(call: Call) -> Params:
    manager = call.manager
    tags = [
        {**tag, "ResourceId": resource_id, "ResourceType": KINDS[resource_id.partition("-")[0]].name}
        for resource_id in _list_ids(manager, manager.document)
        for tag in list_tags(manager.document, format_arn(manager, resource_id))
    ]
    filters = {"resource-id": "ResourceId", "resource-type": "ResourceType", "key": "Key", "value": "Value"}
    return select_page(call.params, "Tags", tags, filters, by_members("ResourceId", "Key"))
