"""Trigger and inspect runs through Airflow's API, while its scheduler executes them."""

from __future__ import annotations

import os
import secrets
import subprocess
import sys
import time
from pathlib import Path

from recording import DATABASE_PORT, POSTGRESQL_URL, iterate_rounds
from web_server import Client, find_free_port, run_process, serve

HOME = Path("site").resolve()
PORT = find_free_port()
AIRFLOW = Path(sys.executable).with_name("airflow")
PIPELINE = "/api/v2/dags/pipeline"
URL = POSTGRESQL_URL or f"mysql://root@127.0.0.1:{DATABASE_PORT}/airflow"
DRIVER, ASYNC_DRIVER = ("psycopg2", "asyncpg") if POSTGRESQL_URL else ("pymysql", "aiomysql")
CONFIG = f"""
[core]
load_examples = False
parallelism = 1
dags_are_paused_at_creation = False
dagbag_import_timeout = 300
simple_auth_manager_all_admins = True
execution_api_server_url = http://127.0.0.1:{PORT}/execution/
[database]
sql_alchemy_conn = {URL.replace(":", f"+{DRIVER}:", 1)}
sql_alchemy_conn_async = {URL.replace(":", f"+{ASYNC_DRIVER}:", 1)}
[api]
host = 127.0.0.1
port = {PORT}
base_url = http://127.0.0.1:{PORT}
workers = 1
[api_auth]
jwt_secret = {secrets.token_hex(64)}
[workers]
execution_api_timeout = 120
[logging]
logging_level = WARNING
"""
DAG = """
from airflow.providers.standard.operators.empty import EmptyOperator
from airflow.sdk import DAG, Variable, task

with DAG("pipeline", schedule=None, tags=["benchmark"]):
    @task
    def extract():
        return {"batch": Variable.get("batch")}

    EmptyOperator(task_id="start") >> extract() >> [EmptyOperator(task_id=name) for name in ("load", "report")]
"""


def set_up() -> None:
    (HOME / "dags").mkdir(parents=True)
    (HOME / "dags/pipeline.py").write_text(DAG)
    (HOME / "airflow.cfg").write_text(CONFIG)
    os.environ.update(AIRFLOW_HOME=str(HOME), SCARF_ANALYTICS="false", DO_NOT_TRACK="1", no_proxy="127.0.0.1")
    subprocess.run([AIRFLOW, "db", "migrate"], check=True)
    subprocess.run([AIRFLOW, "dags", "reserialize"], check=True)


def wait_for_success(client: Client, run: str) -> None:
    deadline_s = time.monotonic() + 600
    while (state := client.call("GET", run)["state"]) != "success":
        assert state != "failed" and time.monotonic() < deadline_s, f"{run} is {state}"
        time.sleep(1)


def run_workload() -> None:
    with run_process([AIRFLOW, "scheduler", "--skip-serve-logs"]), serve([AIRFLOW, "api-server"], PORT) as client:
        client.headers["Authorization"] = f"Bearer {client.call('GET', '/auth/token')['access_token']}"
        client.call("POST", "/api/v2/variables", key="batch", value="none")
        for number in iterate_rounds():
            run = f"{PIPELINE}/dagRuns/run{number}"
            client.call("PATCH", "/api/v2/variables/batch", key="batch", value=str(number))
            client.call("POST", f"{PIPELINE}/dagRuns", dag_run_id=f"run{number}", logical_date=None)
            wait_for_success(client, run)
            for path in (f"{run}/taskInstances", f"{run}/taskInstances/extract/xcomEntries", f"{PIPELINE}/details"):
                client.call("GET", path)
            for path in ("dags", "dags/pipeline/dagRuns?limit=5", "eventLogs?limit=10", "pools", "monitor/health"):
                client.call("GET", f"/api/v2/{path}")


if __name__ == "__main__":
    set_up()
    run_workload()
