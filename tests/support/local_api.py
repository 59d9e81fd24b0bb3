"""Call the actions of an in-process manager from synchronous tests. No reconciler runs, so no cluster starts."""

from __future__ import annotations

import asyncio
import json
from contextlib import contextmanager

from aurora_mysql.iam.identities import Principal
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.registry import SERVICES
from tests.support.local_manager import create_manager

NEW_CLUSTER = {"Engine": "aurora-mysql", "MasterUsername": "admin", "MasterUserPassword": "master-password"}
NEW_INSTANCE = {"Engine": "aurora-mysql", "DBInstanceClass": "db.t3.medium"}


class LocalApi:
    def __init__(self, runner, path):
        self.run = runner.run
        self.manager = self.run(create_manager(path, SERVICES))

    def call(self, action, caller=None, /, **params):
        """Run an action such as "rds:CreateDBCluster", by default with every permission."""
        return self.run(self.manager.invoke(caller, *action.split(":"), params))

    def try_call(self, action, caller=None, /, **params):
        """Return the code of the action's error, or None if it succeeds."""
        try:
            self.call(action, caller, **params)
        except ApiError as error:
            return error.code
        return None

    def edit_state(self, edit):
        async def change():
            async with self.manager.store.change() as document:
                edit(document)

        self.run(change())

    def create_user(self, name, *statements):
        self.call("iam:CreateUser", UserName=name)
        if statements:
            policy = json.dumps({"Statement": statements})
            self.call("iam:PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=policy)
        return self.find_principal(name)

    def find_principal(self, name, kind="users"):
        entity = self.manager.document["iam"][kind][name]
        return Principal(kind, name, entity["id"], entity["arn"])

    def create_parameter_group(self, name, noun="DBCluster"):
        params = {f"{noun}ParameterGroupName": name, "DBParameterGroupFamily": "aurora-mysql8.0", "Description": "d"}
        self.call(f"rds:Create{noun}ParameterGroup", **params)


@contextmanager
def open_api(path):
    with asyncio.Runner() as runner:
        yield LocalApi(runner, path)
