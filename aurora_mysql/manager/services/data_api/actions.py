"""The actions of the Data API."""

from __future__ import annotations

from functools import partial

from aurora_mysql.errors import MySQLError
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.large_values import convert_value
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.data_api import values
from aurora_mysql.manager.services.data_api.placeholders import bind_parameters, restore_placeholders
from aurora_mysql.manager.services.data_api.sessions import Login, Sessions, convert_database_error
from aurora_mysql.manager.services.data_api.sql_client import Result, SqlClient
from aurora_mysql.manager.services.rds.names import resolve_name
from aurora_mysql.manager.services.rds.records import list_visible_instances
from aurora_mysql.manager.services.secrets import records

SERVICE = Service("rds-data")

MAX_SQL_CHARS = 65_536
_TARGET = "resourceArn secretArn"


def _find_cluster_name(call: Call) -> str:
    return resolve_name(call.manager, "cluster", call.params["resourceArn"])


def _find_arns(call: Call) -> list[str]:
    return [call.manager.format_arn("rds", f"cluster:{_find_cluster_name(call)}")]


def _find_login(call: Call) -> Login:
    """Check the cluster, the secret and the caller's permission to read the secret."""
    manager, secret_id = call.manager, call.params["secretArn"]
    call.require("secretsmanager:GetSecretValue", records.resolve_secret_arn(manager, secret_id))
    cluster = manager.clusters.get(_find_cluster_name(call))
    if cluster is None or not cluster.attributes.get("HttpEndpointEnabled"):
        message = f"HttpEndpoint is not enabled for resource {call.params['resourceArn'][:200]}."
        raise ApiError("HttpEndpointNotEnabledException", message)
    if (status := cluster.attributes["Status"]) in ("stopping", "stopped", "deleting", "failed"):
        raise ApiError("InvalidResourceStateException", f"The cluster is {status}.")
    if not (cluster.is_home or list_visible_instances(manager.document, cluster.identifier)):
        raise ApiError("DatabaseNotFoundException", "The cluster doesn't have a DB instance.")
    secret = records.try_find_secret(manager, manager.document, secret_id)
    if secret is None or "DeletedDate" in secret["attributes"]:
        raise ApiError("SecretsErrorException", "The secret doesn't exist, or is marked for deletion.")
    if (current := records.try_read_login(secret)) is None:
        raise ApiError("InvalidSecretException", 'The secret must be a JSON object with "username" and "password".')
    # During a rotation, the account has the pending password shortly before the secret makes it the current one.
    pending = records.try_read_login(secret, records.PENDING) if "OwningService" in secret["attributes"] else None
    credentials = (current,) if pending is None else (current, pending)
    return Login(cluster, secret["attributes"]["ARN"], credentials, call.params.get("database", ""))


def _read_sql(call: Call) -> str:
    sql: str = call.params["sql"]
    if len(sql) > MAX_SQL_CHARS:
        raise InvalidParameter(f"A statement has at most {MAX_SQL_CHARS} characters.")
    return sql


async def _bind(sql: str, parameter_sets: list[list[Params]]) -> tuple[str, list[list[values.Parameter]]]:
    try:
        return await convert_value([sql, parameter_sets], lambda: bind_parameters(sql, parameter_sets))
    except MySQLError as error:
        raise convert_database_error(error) from None


async def _execute(
    client: SqlClient, call: Call, sql: str, bound: list[list[values.Parameter]], *, keeps_rows: bool
) -> list[Result]:
    """Run the prepared form `sql` of the request's statement."""
    try:
        return await client.execute(sql, bound, keeps_rows=keeps_rows)
    except MySQLError as error:
        raise await convert_value(sql, partial(restore_placeholders, error, call.params["sql"])) from None


@SERVICE.action(
    "ExecuteStatement",
    f"{_TARGET} sql database parameters transactionId includeResultMetadata continueAfterTimeout resultSetOptions "
    "formatRecordsAs",
    _find_arns,
)
async def execute_statement(call: Call) -> Params:
    params, login, sql = call.params, _find_login(call), _read_sql(call)
    if params.get("formatRecordsAs", "NONE") not in ("NONE", "JSON"):
        raise InvalidParameter("formatRecordsAs must be NONE or JSON.")
    sql, bound = await _bind(sql, [params["parameters"]]) if params.get("parameters") else (sql, [[]])

    async def run(client: SqlClient) -> Result:
        # Some statements can't be prepared.
        return (await _execute(client, call, sql, bound, keeps_rows=True))[0] if bound[0] else await client.query(sql)

    result = await call.manager.get_component(Sessions).run(
        login,
        params.get("transactionId") or None,
        run,
        continues_after_timeout=params.get("continueAfterTimeout", False),
    )
    if not result.columns:
        return {"numberOfRecordsUpdated": result.affected_rows, "generatedFields": _list_generated(result)}
    return {"numberOfRecordsUpdated": 0, **await convert_value(result.rows, lambda: _format_rows(result, params))}


def _format_rows(result: Result, params: Params) -> Params:
    columns, options = result.columns, params.get("resultSetOptions", {})
    rows = [[values.build_field(*pair, options) for pair in zip(columns, row, strict=True)] for row in result.rows]
    if params.get("formatRecordsAs") == "JSON":
        return {"formattedRecords": values.format_records(columns, rows)}
    metadata = list(map(values.describe_column, columns)) if params.get("includeResultMetadata") else None
    return {"records": rows, "columnMetadata": metadata}


def _list_generated(result: Result) -> list[Params]:
    return [values.build_integer_field(result.insert_id, {})] if result.insert_id else []


@SERVICE.action("BatchExecuteStatement", f"{_TARGET} sql database parameterSets transactionId", _find_arns)
async def batch_execute_statement(call: Call) -> Params:
    """Run a statement once for each set of parameters. Outside a transaction, each run commits by itself."""
    login = _find_login(call)
    sql, bound = await _bind(_read_sql(call), call.params.get("parameterSets", []))
    results = await call.manager.get_component(Sessions).run(
        login,
        call.params.get("transactionId") or None,
        lambda client: _execute(client, call, sql, bound, keeps_rows=False),
    )
    return {"updateResults": [{"generatedFields": _list_generated(result)} for result in results]}


@SERVICE.action("BeginTransaction", f"{_TARGET} database", _find_arns)
async def begin_transaction(call: Call) -> Params:
    return {"transactionId": await call.manager.get_component(Sessions).begin(_find_login(call))}


@SERVICE.action("CommitTransaction", f"{_TARGET} transactionId", _find_arns)
async def commit_transaction(call: Call) -> Params:
    await _end_transaction(call, "COMMIT")
    return {"transactionStatus": "Transaction Committed"}


@SERVICE.action("RollbackTransaction", f"{_TARGET} transactionId", _find_arns)
async def rollback_transaction(call: Call) -> Params:
    await _end_transaction(call, "ROLLBACK")
    return {"transactionStatus": "Rollback Complete"}


async def _end_transaction(call: Call, sql: str) -> None:
    await call.manager.get_component(Sessions).run(
        _find_login(call), call.params["transactionId"], lambda client: client.query(sql), ends_transaction=True
    )
