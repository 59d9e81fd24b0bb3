"""The manager's shared components, the registry of API actions, and the one path by which an action runs."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, cast

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.managed_settings import SettingsName
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.iam.identities import Identities, Principal
from aurora_mysql.iam.request_context import RequestContext, describe_request
from aurora_mysql.manager.core.call_events import RDS_SERVICE, CallEvent, Client
from aurora_mysql.manager.core.clusters import ClusterRef, list_clusters
from aurora_mysql.manager.core.condition_keys import describe_call
from aurora_mysql.manager.core.errors import AccessDenied, ApiError, InvalidParameter
from aurora_mysql.manager.core.large_values import convert_value
from aurora_mysql.manager.core.models import Params, load_model, validate_parameters
from aurora_mysql.manager.core.store import Store
from aurora_mysql.manager.core.tags import get_tags_by_arn
from aurora_mysql.manager.tables.document import Document


@dataclass(frozen=True, slots=True)
class Call:
    """One running action. `principal` is None if the manager itself calls. `action` is its name in policies."""

    manager: Manager
    principal: Principal | None
    params: Params
    action: str = ""

    def is_allowed(self, action: str, resource: str) -> bool:
        if self.principal is None:
            return True
        return self.manager.identities.is_allowed(
            self.principal, action, resource, self.build_context(action, resource)
        )

    def require(self, action: str, resource: str) -> None:
        """Raise AccessDenied unless the caller may perform `action`, such as "rds:AddTagsToResource"."""
        if self.principal is not None and not self.is_allowed(action, resource):
            raise AccessDenied(self.principal.arn, action, resource)

    def refuse_if_denied(self, resource: str) -> None:
        """Raise AccessDenied if a policy explicitly denies the running action on `resource`."""
        if self.principal is None:
            return
        if self.manager.identities.is_denied(
            self.principal, self.action, resource, self.build_context(self.action, resource)
        ):
            raise AccessDenied(self.principal.arn, self.action, resource)

    def build_context(self, action: str, resource: str) -> RequestContext:
        """Return the condition keys for one permission, apart from those that describe the caller."""
        origin = None if self.principal is None else self.principal.origin
        context = describe_request(origin, self.manager.region, time.time())
        context |= describe_call(self.manager.document, self.action, self.params, action, resource)
        for service in self.manager.services:
            if service.describe_keys is not None and action.startswith(f"{service.name}:"):
                context |= service.describe_keys(self, action, resource)
        return context


Handler = Callable[[Call], Awaitable[Params]]
#: Returns the ARNs on which the caller needs permission. It must not fail because a resource doesn't exist.
FindResources = Callable[[Call], Iterable[str]]


@dataclass(frozen=True, slots=True)
class Action:
    handler: Handler
    accepted: frozenset[str]
    find_resources: FindResources


@dataclass(eq=False)
class Service:
    """A group of actions of one AWS service, with the background work that they need.

    Attributes:
        name: the service's name in boto3.
        on_start: awaited before the API listens. They must be repeatable.
        tasks: run as long as the manager does. A task that fails is logged and started again.
        machine_tasks: like `tasks`, but they also run on managers that don't lead, and must not change the state.
        machine_requests: by name, the functions that `MachineRequest.register` has added.
        settings: by file name, the functions that :meth:`add_settings` has added.
        describe_keys: returns the service's own condition keys for a permission, given its action and resource.
    """

    name: str
    actions: dict[str, Action] = field(default_factory=dict)
    on_start: list[Callable[[Manager], Awaitable[None]]] = field(default_factory=list)
    tasks: list[Callable[[Manager], Coroutine[object, None, None]]] = field(default_factory=list)
    machine_tasks: list[Callable[[Manager], Coroutine[object, None, None]]] = field(default_factory=list)
    machine_requests: dict[str, Callable[[Manager, Any], Awaitable[Any]]] = field(default_factory=dict)
    settings: dict[str, Callable[[Manager, ClusterRef], Mapping[str, object] | None]] = field(default_factory=dict)
    describe_keys: Callable[[Call, str, str], RequestContext] | None = None

    def action(
        self, name: str, accepts: str, resources: FindResources = lambda _: ("*",)
    ) -> Callable[[Handler], Handler]:
        """Register a handler. `accepts` lists the supported parameters; a request that sets another one is refused."""

        def register(handler: Handler) -> Handler:
            self.actions[name] = Action(handler, frozenset(accepts.split()), resources)
            return handler

        return register

    def add_settings[S: Mapping[str, object]](
        self, name: SettingsName[S], derive: Callable[[Manager, ClusterRef], S | None]
    ) -> None:
        """Register the function that derives a file of a cluster's managed settings from the state."""
        self.settings[name] = derive


class Manager:
    """The components of a manager process.

    Attributes:
        config: the configuration of the data directory in which the manager runs.
        key: encrypts the manager's files.
        actions: by the service's boto3 name, and then by action name.
        forward: on a manager that follows another machine's, runs the actions there.
        call_listeners: get each call that has ended. Only the manager that has received a call reports it.
        ask_machines: among several machines, returns the answers of all that are reachable to a machine request.
        ask_machine: among several machines, returns the answer of the named one. It raises ApiError or OSError.
    """

    def __init__(self, config: ClusterConfig, directory: ManagerDir, key: RootKey, services: Iterable[Service]) -> None:
        self.config, self.directory, self.key = config, directory, key
        self.region = config.manager_region
        self.store = Store(directory.state_path, key)
        self.services = tuple(services)
        self.actions: dict[str, dict[str, Action]] = {}
        for service in self.services:
            self.actions.setdefault(service.name, {}).update(service.actions)
        self.has_several_machines = False
        self.forward: Callable[[Principal | None, str, str, Params], Awaitable[Params]] | None = None
        self.ask_machines: Callable[[str, object], Awaitable[list[Any]]] | None = None
        self.ask_machine: Callable[[str, str, object], Awaitable[Any]] | None = None
        self.call_listeners: list[Callable[[CallEvent], None]] = []
        self._components: dict[object, object] = {}

    @property
    def document(self) -> Document:
        return self.store.document

    @property
    def identities(self) -> Identities:
        if not self.document["iam"]:
            raise ApiError("ServiceUnavailable", "This manager has not received the state yet. Try again.", status=503)
        return Identities(self.document["iam"], get_tags_by_arn(self.document))

    @property
    def account(self) -> str:
        return self.document["iam"]["account"]

    @property
    def clusters(self) -> dict[str, ClusterRef]:
        """The clusters by identifier."""
        return list_clusters(self.directory, self.document)

    def format_arn(self, service: str, resource: str) -> str:
        """Return an ARN in this region and account, for example for "rds" and "cluster:shop"."""
        return f"arn:aws:{service}:{'' if service in ('iam', 'sts') else self.region}:{self.account}:{resource}"

    def get_component[T](self, create: Callable[[Manager], T]) -> T:
        """Return the manager's one object of a class that keeps state in memory, creating it on first use."""
        if create not in self._components:
            self._components[create] = create(self)
        return cast(T, self._components[create])

    async def invoke(
        self, principal: Principal | None, service: str, name: str, params: Params, client: Client = RDS_SERVICE
    ) -> Params:
        """Run an action and record the call. Raises ApiError."""
        with self.recording(CallEvent(client, service, name, principal, params)) as event:
            event.result = await self.run_action(principal, service, name, params, event.resources)
            return event.result

    @contextmanager
    def recording(self, event: CallEvent) -> Iterator[CallEvent]:
        """Record a call when the context ends, with the exception that has ended it."""
        try:
            yield event
        except ApiError as error:
            event.error = error
            raise
        except BaseException as error:
            event.error = ApiError("InternalFailure", f"The call has ended with {type(error).__name__}.", status=500)
            raise
        finally:
            self.record(event)

    def record(self, event: CallEvent) -> None:
        for listener in self.call_listeners:
            listener(event)

    async def run_action(
        self, principal: Principal | None, service: str, name: str, params: Params, resources: list[str]
    ) -> Params:
        """Validate, authorize and run an action, and add the ARNs that it concerns to `resources`. Raises ApiError."""
        action = self.actions.get(service, {}).get(name)
        if action is None:
            raise ApiError("InvalidAction", f"aurora-mysql does not support the action {name} of {service}.")
        operation = load_model(service).operation_model(name)
        await convert_value(params, lambda: validate_parameters(operation, params))
        call = Call(self, principal, params, f"{service}:{name}")
        if self.forward is not None:
            if self.document["iam"]:
                with suppress(ApiError):  # this copy of the state may be old, so only the leader may refuse
                    resources.extend(action.find_resources(call))
            return await self.forward(principal, service, name, params)
        for resource in action.find_resources(call):
            resources.append(resource)
            call.require(call.action, resource)
        # Clients send the defaults of features that they don't use.
        if unsupported := sorted(key for key, value in params.items() if value and key not in action.accepted):
            raise InvalidParameter(f"aurora-mysql does not support {', '.join(unsupported)} in {name}.")
        return await action.handler(call)
