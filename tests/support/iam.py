"""Policies, users and login tokens for tests of IAM."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from unittest import mock

from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials


def format_policy(action, resource="*", effect="Allow", condition=None):
    statement = {"Effect": effect, "Action": action, "Resource": resource}
    if condition is not None:
        statement["Condition"] = condition
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def format_trust(principal, effect="Allow"):
    return json.dumps({"Statement": [{"Effect": effect, "Action": "sts:AssumeRole", "Principal": {"AWS": principal}}]})


def create_user(iam, name, policy=None):
    """Create a user with a boto3 client, and return the id and the secret of its access key."""
    iam.create_user(UserName=name)
    if policy is not None:
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy)
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def sign_token(key, address, query, *, age_s=0, expires_s=900, service="rds-db", region="us-east-1"):
    """Return a token as generate_db_auth_token would, but with any query, scope and age."""
    request = AWSRequest("GET", f"https://{address}/?{query}")
    signed_at = datetime.now(UTC) - timedelta(seconds=age_s)
    with mock.patch("botocore.auth.get_current_datetime", return_value=signed_at):
        SigV4QueryAuth(Credentials(*key), service, region, expires_s).add_auth(request)
    return request.url.removeprefix("https://")
