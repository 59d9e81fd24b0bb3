"""Find green's differences from blue, and decide what a switchover does about each. This module does no I/O."""

from __future__ import annotations

import copy
from dataclasses import dataclass, field
from enum import Enum, auto

from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.blue_green import guards, records, roles
from aurora_mysql.manager.services.blue_green.observation import Observation
from aurora_mysql.manager.services.blue_green.settings import carry_settings, list_different, list_newer, read_settings
from aurora_mysql.manager.services.blue_green.variables import DEFAULTS, Values, build_assignment, format_value
from aurora_mysql.manager.services.parameter_groups.delivery import merge_instance_groups
from aurora_mysql.manager.tables.deployments import Deployment, Member
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES

_MAX_NAMED = 12
_SCHEDULER = "event_scheduler"


class Outcome(Enum):
    #: Green would lose a guard, so the switchover is refused.
    REFUSED = auto()
    #: The switchover first gives green blue's value.
    CARRIED = auto()
    #: Green keeps its own value.
    KEPT = auto()


@dataclass(frozen=True, slots=True)
class Difference:
    name: str
    blue: str
    green: str
    outcome: Outcome
    is_variable: bool = False


@dataclass(slots=True)
class Comparison:
    """The differences, and the work besides `carry_settings` and `pair_instances` that removes the carried ones.

    Attributes:
        blue, green: what the clusters have reported.
        statements: these set green's variables.
        final_statements: these set the variables that the deployment overrides until the switchover.
        persisted: green's persisted variables after the statements.
        needs_restart: green's instances run with other values than they would after a restart, and blue doesn't.
        next_writer: the instance to which green must fail over, or "".
        backup_delay: why the switchover must wait for green's backup, or "".
    """

    blue: Observation
    green: Observation
    differences: list[Difference] = field(default_factory=list)
    statements: list[str] = field(default_factory=list)
    final_statements: list[str] = field(default_factory=list)
    persisted: Values = field(default_factory=dict)
    needs_restart: bool = False
    next_writer: str = ""
    backup_delay: str = ""

    def format_names(self, outcome: Outcome) -> str:
        """Return the names of some differences. Messages omit the values, which not every reader may see."""
        names = list(dict.fromkeys(one.name for one in self.differences if one.outcome is outcome))
        return ", ".join(names[:_MAX_NAMED]) + (" and more" if len(names) > _MAX_NAMED else "")

    def describe_refusal(self) -> str:
        names = self.format_names(Outcome.REFUSED)
        return names and f"Green would lose guards of blue: {names}. Give both clusters the same values"

    def describe(self) -> str:
        """Return the most important fact for the deployment's StatusDetails, or ""."""
        carried = self.format_names(Outcome.CARRIED)
        return (
            self.describe_refusal()
            or self.backup_delay
            or (carried and f"A switchover first copies from blue to green: {carried}")
        )


def compare(manager: Manager, deployment: Deployment, blue: Observation, green: Observation) -> Comparison:
    """Compare the clusters of an active deployment. Raises ApiError if green can't get blue's settings."""
    return _Comparer(manager, deployment, blue, green).run()


class _Comparer:
    def __init__(self, manager: Manager, deployment: Deployment, blue: Observation, green: Observation) -> None:
        self._manager = manager
        self._deployment = deployment
        self._blue = blue
        self._green = green
        self._document = manager.document
        #: The state after green has got blue's newer settings.
        self._merged = copy.deepcopy(manager.document)
        carry_settings(self._merged, copy.deepcopy(deployment))
        self._changed = guards.list_changed(deployment.get("guards"), blue.select_guards())
        self._result = Comparison(blue, green, persisted=dict(green.variables.persisted))

    def run(self) -> Comparison:
        document = self._document
        self._compare_settings(self._deployment["cluster"], "")
        for member in records.list_pairs(document, self._deployment):
            name = records.index_instances(document)[member["blue"]]["attributes"]["DBInstanceIdentifier"]
            self._compare_settings(member, f" of {name}")
        self._compare_roles()
        self._compare_persisted()
        for name, successor in roles.name_successors(document, self._deployment).items():
            self._compare_lasting(name, successor)
        self._compare_assigned()
        self._compare_running()
        self._compare_storage()
        self._compare_policies()
        self._result.differences.sort(key=lambda one: one.outcome.value)
        return self._result

    def _add(self, name: str, blue: object, green: object, outcome: Outcome, *, is_variable: bool = False) -> None:
        differences = self._result.differences
        if not any(one.name == name and one.outcome is outcome for one in differences):
            differences.append(Difference(name, format_value(blue), format_value(green), outcome, is_variable))

    def _compare_settings(self, member: Member, suffix: str) -> None:
        blue = read_settings(self._document, member["blue"])
        green = read_settings(self._document, member["green"])
        merged = read_settings(self._merged, member["green"])
        changed = guards.list_changed(member.get("baseline"), blue)
        for name in list_different(blue, green):
            self._add(
                name + suffix, blue.get(name), green.get(name), _judge(name, blue.get(name), merged.get(name), changed)
            )

    def _compare_roles(self) -> None:
        writer = self._blue.variables.writer
        for instance in roles.list_unpaired(self._document, self._deployment, writer):
            name = instance["attributes"]["DBInstanceIdentifier"]
            self._add(f"Instance {name}", instance["attributes"]["DBInstanceClass"], None, Outcome.CARRIED)
        successor = roles.name_successors(self._document, self._deployment).get(writer)
        if successor is not None and successor != self._green.variables.writer:
            self._result.next_writer = successor
            self._add("Writer", writer, self._green.variables.writer, Outcome.CARRIED)

    def _compare_persisted(self) -> None:
        blue = self._blue.variables.persisted
        green = self._green.variables.persisted
        assigned = self._green.variables.assigned
        for name in list_newer(self._deployment.get("persisted"), blue, green):
            self._result.statements.append(build_assignment("PERSIST", name, blue.get(name)))
            if name in assigned:  # SET PERSIST also replaces the current value
                self._result.statements.append(build_assignment("GLOBAL", name, assigned[name]))
            if name in blue:
                self._result.persisted[name] = blue[name]
            else:
                del self._result.persisted[name]
            shown = self._green.variables.running | green
            self._add_lasting(name, blue.get(name), shown.get(name), Outcome.CARRIED)

    def _compare_lasting(self, instance: str, successor: str) -> None:
        """Compare the values that two instances have after a restart."""
        blue = _compute_lasting(self._document, instance, self._blue.variables.persisted)
        green = _compute_lasting(self._document, successor, self._green.variables.persisted)
        merged = _compute_lasting(self._merged, successor, self._result.persisted)
        for name in sorted({*list_different(blue, green), *list_different(blue, merged)}):
            outcome = _judge(name, blue.get(name), merged.get(name), self._changed)
            self._add_lasting(name, blue.get(name), green.get(name), outcome)

    def _add_lasting(self, name: str, blue: object, green: object, outcome: Outcome) -> None:
        suffix = " after a restart" if name in self._green.variables.assigned else ""
        self._add(name + suffix, blue, green, outcome, is_variable=True)

    def _compare_assigned(self) -> None:
        """Compare green's values of SET GLOBAL, which it keeps whichever instance becomes its writer."""
        blue = self._blue.variables.running
        green = self._green.variables.running
        for name in list_different(blue, green):
            if name in self._green.variables.assigned:
                outcome = _judge(name, blue.get(name), green.get(name), self._changed)
                self._add(name, blue.get(name), green.get(name), outcome, is_variable=True)

    def _compare_running(self) -> None:
        """Compare the writers' current values, which SET GLOBAL or a pending reboot can set apart from the lasting."""
        blue = self._blue.variables
        green = self._green.variables
        if roles.name_successors(self._document, self._deployment).get(blue.writer) != green.writer:
            return  # the switchover compares again once green has the right writer
        blue_lasting = _compute_lasting(self._document, blue.writer, blue.persisted)
        lasting = _compute_lasting(self._document, green.writer, green.persisted)
        merged = _compute_lasting(self._merged, green.writer, self._result.persisted)
        deferred = {
            name for one in (blue, green) for name in merge_instance_groups(self._document, one.writer)["deferred"]
        }
        if (scheduler := blue.running.get(_SCHEDULER)) not in (None, blue_lasting[_SCHEDULER]):
            self._result.final_statements.append(build_assignment("GLOBAL", _SCHEDULER, scheduler))
        for name in sorted(set(list_different(blue.running, green.running)) - {_SCHEDULER, *green.assigned}):
            wanted = blue.running.get(name)
            current = green.running.get(name)
            if wanted is None:
                continue  # blue's engine version lacks the variable
            if merged[name] != lasting[name]:
                continue  # the switchover compares again once green has the new value
            outcome = _judge(name, wanted, current, self._changed)
            if lasting[name] == wanted and (name in deferred or outcome is Outcome.REFUSED):
                self._result.needs_restart = True
                outcome = Outcome.CARRIED
            elif current == lasting[name] == blue_lasting[name] and name not in deferred and VARIABLES[name].dynamic:
                self._result.statements.append(build_assignment("GLOBAL", name, wanted))
                outcome = Outcome.CARRIED
            self._add(name, wanted, current, outcome, is_variable=True)

    def _compare_storage(self) -> None:
        blue = self._blue
        green = self._green
        if blue.key and green.key and blue.key != green.key:
            name = guards.ENCRYPTION_KEY
            self._add(name, blue.key, green.key, _judge(name, blue.key, green.key, self._changed))
        if blue.backup.has_bucket and not (green.backup.has_bucket or self._manager.config.cluster_backups):
            self._add("Backup in a bucket", True, False, Outcome.REFUSED)
        elif blue.backup.has_bucket and green.backup.problem:
            self._result.backup_delay = f"Green's backup is not ready: {green.backup.problem}"

    def _compare_policies(self) -> None:
        manager = self._manager
        member = self._deployment["cluster"]
        if records.index_clusters(self._merged)[member["green"]]["attributes"]["IAMDatabaseAuthenticationEnabled"]:
            for name in guards.list_lost_denials(manager.identities, manager.region, member["blue"], member["green"]):
                self._add(f"IAM logins of {name}", "denied by resource id", "allowed", Outcome.REFUSED)


def _judge(name: str, blue: object, merged: object, changed: set[str]) -> Outcome:
    """Return the outcome of a difference after which green would have the value `merged`."""
    if blue == merged:
        return Outcome.CARRIED
    return Outcome.REFUSED if guards.is_lost(name, blue, merged, changed) else Outcome.KEPT


def _compute_lasting(document: Document, instance: str, persisted: Values) -> Values:
    return DEFAULTS | merge_instance_groups(document, instance)["values"] | persisted
