"""Derive the condition keys of an API call from its parameters and its resource. This module does no I/O."""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.iam.request_context import (
    NO_CONTEXT,
    RequestContext,
    Values,
    describe_request_tags,
    describe_resource,
)
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import MAX_TAGS, get_tags_by_arn
from aurora_mysql.manager.tables.document import Document

#: Authorization comes before the limits on tags are checked. A request with more has unknown tags.
_MAX_REQUEST_TAGS = 4 * MAX_TAGS
#: By key, the prefixes of the actions that have it, and its parameter.
_PARAMETER_KEYS = {
    "sts:externalid": (("sts:AssumeRole",), "ExternalId"),
    "sts:rolesessionname": (("sts:AssumeRole",), "RoleSessionName"),
    "iam:policyarn": (("iam:Attach", "iam:Detach"), "PolicyArn"),
}


def describe_call(
    document: Document, running_action: str, params: Params, action: str, resource: str
) -> RequestContext:
    """Return the keys for the permission `action` on `resource`, which a call of `running_action` needs."""
    service = running_action.partition(":")[0]
    # The tags of a request say nothing about the resources of another service.
    own = params if action.startswith(f"{service}:") else {}
    values: dict[str, Values] = {
        key: (own[name],) if action.startswith(actions) and name in own else ()
        for key, (actions, name) in _PARAMETER_KEYS.items()
    }
    values["iam:passedtoservice"] = (f"{service}.amazonaws.com",) if action == "iam:PassRole" else ()
    tags = get_tags_by_arn(document).get(_find_tagged_arn(resource), {})
    return RequestContext(values) | describe_resource(resource, tags.items()) | _describe_tags(own)


def _find_tagged_arn(resource: str) -> str:
    """Return the ARN under which a resource's tags are stored. A log stream has the tags of its group."""
    return ":".join(resource.split(":", 7)[:7]) if resource.startswith("arn:aws:logs:") else resource


def _describe_tags(params: Params) -> RequestContext:
    """Read the tags in any of the services' forms: a map, a list of Key and Value, or a list of keys."""
    collections = [params.get(name) or () for name in ("Tags", "tags", "TagKeys", "tagKeys")]
    collections += [specification.get("Tags", ()) for specification in params.get("TagSpecifications", ())]
    if sum(map(len, collections)) > _MAX_REQUEST_TAGS:
        return NO_CONTEXT
    tags: list[tuple[str, str]] = []
    keys: list[str] = []
    for collection in collections:
        if isinstance(collection, Mapping):
            tags += collection.items()
        else:
            tags += [(tag.get("Key", ""), tag.get("Value", "")) for tag in collection if not isinstance(tag, str)]
            keys += [key for key in collection if isinstance(key, str)]
    return describe_request_tags(tags, keys)
