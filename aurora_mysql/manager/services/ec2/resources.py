"""The ids, ARNs and filters that all EC2 resources have."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

from aurora_mysql.manager.core.context import Call, Manager
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import SortKey, paginate
from aurora_mysql.manager.core.tags import add_tags, list_tags
from aurora_mysql.manager.tables.document import Document

#: The parameters that every paged Describe action accepts.
LISTING = "Filters MaxResults NextToken"
MAX_FILTER_VALUES, MAX_FILTER_CHARS = 200, 256
_ID_CHARS = 17
#: By filter name, the member that the filter compares, or a function that returns the values to compare.
Filters = Mapping[str, str | Callable[[Params], Iterable[object]]]


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of resource: its name in ARNs, the member that holds its id, and the error code for an unknown id."""

    name: str
    id_member: str
    not_found: str


#: By the prefix of an id.
KINDS = {
    "sg": Kind("security-group", "GroupId", "InvalidGroup.NotFound"),
    "sgr": Kind("security-group-rule", "SecurityGroupRuleId", "InvalidSecurityGroupRuleId.NotFound"),
    "vpc": Kind("vpc", "VpcId", "InvalidVpcID.NotFound"),
    "subnet": Kind("subnet", "SubnetId", "InvalidSubnetID.NotFound"),
    "rtb": Kind("route-table", "RouteTableId", "InvalidRouteTableID.NotFound"),
}


def generate_id(prefix: str) -> str:
    return f"{prefix}-{secrets.token_hex(_ID_CHARS)[:_ID_CHARS]}"


def derive_id(document: Document, prefix: str, name: str = "") -> str:
    """Return the id of a resource that every account has from the start, and that therefore needs no record."""
    digest = hashlib.sha256(f"{document['iam']['account']} {prefix} {name}".encode()).hexdigest()
    return f"{prefix}-{digest[:_ID_CHARS]}"


def get_kind(resource_id: str) -> Kind | None:
    return KINDS.get(resource_id.partition("-")[0])


def format_arn(manager: Manager, resource_id: str) -> str:
    kind = get_kind(resource_id)
    return manager.format_arn("ec2", f"{'unknown' if kind is None else kind.name}/{resource_id}")


def build_not_found(prefix: str, resource_id: str) -> ApiError:
    return ApiError(KINDS[prefix].not_found, f"The {KINDS[prefix].name} {resource_id[:255]!r} does not exist.")


def add_initial_tags(call: Call, document: Document, resource_id: str) -> None:
    """Add the `TagSpecifications` of a request that creates a resource, which needs the permission to add tags."""
    arn, kind = format_arn(call.manager, resource_id), KINDS[resource_id.partition("-")[0]]
    for specification in call.params.get("TagSpecifications", ()):
        if specification.get("ResourceType") != kind.name:
            raise InvalidParameter(f"The ResourceType in TagSpecifications must be {kind.name}.")
        call.require("ec2:CreateTags", arn)
        add_tags(document, arn, specification.get("Tags", ()))


def describe(call: Call, prefix: str, member: str, ids_parameter: str, items: list[Params], filters: Filters) -> Params:
    """Answer a Describe action: add the items' tags, select by ids and filters, and return one page in `member`."""
    manager, key = call.manager, KINDS[prefix].id_member
    if wanted := set(call.params.get(ids_parameter, ())):
        if unknown := wanted - {item[key] for item in items}:
            raise build_not_found(prefix, min(unknown))
        items = [item for item in items if item[key] in wanted]
    items = [{**item, "Tags": list_tags(manager.document, format_arn(manager, item[key]))} for item in items]

    def build_key(item: Params) -> SortKey:
        """Put the default security group, VPC and subnets first, and subnets in the order of their zones."""
        name = item.get("GroupName") or item.get("AvailabilityZone", "")
        return not (name == "default" or item.get("IsDefault") or item.get("DefaultForAz")), name, item[key]

    return select_page(call.params, member, items, filters, build_key)


def select_page(
    params: Params, member: str, items: list[Params], filters: Filters, key: Callable[[Params], SortKey]
) -> Params:
    return paginate(params, member, apply_filters(params, items, filters), key, token="NextToken", limit="MaxResults")


def apply_filters(params: Params, items: list[Params], filters: Filters) -> list[Params]:
    """Return the items that match one value of every filter. Values may have the wildcards `*` and `?`."""
    requested = params.get("Filters", ())
    values = [value for one in requested for value in one.get("Values", ())]
    if len(values) > MAX_FILTER_VALUES or any(len(value) > MAX_FILTER_CHARS for value in values):
        raise InvalidParameter(f"Filters may have {MAX_FILTER_VALUES} values of up to {MAX_FILTER_CHARS} characters.")
    for one in requested:
        read = _find_reader(one.get("Name", ""), filters)
        patterns = [value.replace("[", "[[]") for value in one.get("Values", ())]
        items = [item for item in items if any(_is_match(value, patterns) for value in read(item))]
    return items


def _find_reader(name: str, filters: Filters) -> Callable[[Params], Iterable[object]]:
    if name.startswith("tag:"):
        return lambda item: (tag["Value"] for tag in item.get("Tags", ()) if tag["Key"] == name.removeprefix("tag:"))
    if name == "tag-key":
        return lambda item: (tag["Key"] for tag in item.get("Tags", ()))
    if name not in filters:
        raise InvalidParameter(f"The filter {name[:100]!r} is not supported. Use one of {', '.join(filters)}.")
    source = filters[name]
    return (lambda item: (item.get(source),)) if isinstance(source, str) else source


def _is_match(value: object, patterns: list[str]) -> bool:
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return value is not None and any(fnmatchcase(text, pattern) for pattern in patterns)
