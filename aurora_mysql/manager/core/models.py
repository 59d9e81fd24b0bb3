"""Load botocore's service models, which define the shapes of all requests, responses and errors."""

from __future__ import annotations

from functools import cache
from typing import Any

from botocore.loaders import Loader
from botocore.model import OperationModel, ServiceModel
from botocore.validate import ParamValidator

from aurora_mysql.manager.core.errors import InvalidParameter

#: Parameters and results have the structure that boto3 uses. A time is a `datetime`, or in a result also Unix seconds.
#: botocore's model of the action, not a Python type, checks the parameters and encodes the result.
Params = dict[str, Any]


@cache
def load_model(service: str) -> ServiceModel:
    """Return the model of a service by its boto3 name."""
    description = Loader().load_service_model(service, "service-2")
    _drop_documentation(description)
    return ServiceModel(description, service)


def validate_parameters(operation: OperationModel, params: Params) -> None:
    """Raise InvalidParameter if a required parameter is missing, or a value has the wrong type or is too small."""
    if operation.input_shape is not None:
        report = ParamValidator().validate(params, operation.input_shape)
        if report.has_errors():
            # The rest of a line may quote the value, which may be a password.
            lines = report.generate_report().splitlines()
            raise InvalidParameter("; ".join(line.partition(", value:")[0] for line in lines[:5]))


def _drop_documentation(description: dict[str, Any]) -> None:
    """Remove the documentation, which is most of a model's memory."""
    for entry in (*description["shapes"].values(), *description["operations"].values()):
        for part in (entry, *entry.get("members", {}).values(), *entry.get("errors", ())):
            part.pop("documentation", None)
