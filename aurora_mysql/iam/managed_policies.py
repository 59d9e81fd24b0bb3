"""The managed policies that exist in every account under AWS's ARNs. They cover only the services of the manager."""

from __future__ import annotations

import base64
import hashlib
import json

from aurora_mysql.iam.document import ManagedPolicy

#: The creation date that the API reports.
_CREATED_S = 1_767_225_600
_READ_MONITORING = (
    *("cloudwatch:DescribeAlarms", "cloudwatch:GetMetricData", "cloudwatch:GetMetricStatistics"),
    *("cloudwatch:ListMetrics", "logs:DescribeLogStreams", "logs:GetLogEvents", "ec2:Describe*"),
)
_MANAGE_SCALING = ("application-autoscaling:*", "cloudwatch:PutMetricAlarm", "cloudwatch:DeleteAlarms")
_NOTIFY = ("sns:ListSubscriptions", "sns:ListTopics", "sns:Publish")
_LOAD_HISTORIES = "arn:aws:pi:*:*:metrics/rds/*"


def _define(name: str, description: str, *grants: tuple[tuple[str, ...], str]) -> tuple[str, ManagedPolicy]:
    """Return the ARN and the record of a policy. `name` may start with a path. A grant is actions and a resource."""
    statements = [{"Effect": "Allow", "Action": actions, "Resource": resource} for actions, resource in grants]
    arn, (folders, slash, name) = f"arn:aws:iam::aws:policy/{name}", name.rpartition("/")
    return arn, {
        "name": name,
        "id": "ANPA" + base64.b32encode(hashlib.sha256(name.encode()).digest()).decode()[:17],
        "arn": arn,
        "path": f"/{folders}{slash}",
        "description": description,
        "created_s": _CREATED_S,
        "versions": {"v1": json.dumps({"Version": "2012-10-17", "Statement": statements})},
        "versions_created_s": {"v1": _CREATED_S},
        "default": "v1",
    }


#: By ARN, in the format of the identities document's `policies`.
AWS_POLICIES = dict(
    (
        _define("AdministratorAccess", "Allows every action, including database logins.", (("*",), "*")),
        _define(
            "AmazonRDSFullAccess",
            "Allows managing clusters, their scaling, alarms and notifications, but no database login.",
            (("rds:*", *_MANAGE_SCALING, *_NOTIFY, *_READ_MONITORING), "*"),
            (("pi:*",), _LOAD_HISTORIES),
        ),
        _define(
            "AmazonRDSReadOnlyAccess",
            "Allows viewing clusters and their metrics and logs.",
            (("rds:Describe*", "rds:ListTagsForResource", *_READ_MONITORING), "*"),
        ),
        _define(
            "AmazonRDSPerformanceInsightsReadOnly",
            "Allows reading the history of load, with the statements of all accounts.",
            (("rds:DescribeDBInstances", "rds:DescribeDBClusters"), "*"),
            (("pi:Describe*", "pi:Get*", "pi:List*"), _LOAD_HISTORIES),
        ),
        _define(
            "service-role/AmazonRDSEnhancedMonitoringRole",
            "Allows writing the log groups of Enhanced Monitoring, which the manager doesn't offer.",
            (("logs:CreateLogGroup", "logs:PutRetentionPolicy"), "arn:aws:logs:*:*:log-group:RDS*"),
            (
                ("logs:CreateLogStream", "logs:PutLogEvents", "logs:DescribeLogStreams", "logs:GetLogEvents"),
                "arn:aws:logs:*:*:log-group:RDS*:log-stream:*",
            ),
        ),
        _define("AmazonSNSFullAccess", "Allows managing topics and subscriptions, and publishing.", (("sns:*",), "*")),
        _define(
            "AmazonSNSReadOnlyAccess", "Allows viewing topics and subscriptions.", (("sns:Get*", "sns:List*"), "*")
        ),
        _define(
            "AmazonRDSDataFullAccess",
            "Allows the Data API, with secrets whose names start with rds-db-credentials/.",
            (("rds-data:*", "secretsmanager:CreateSecret", "secretsmanager:ListSecrets"), "*"),
            (("secretsmanager:GetRandomPassword",), "*"),
            (
                tuple(f"secretsmanager:{name}" for name in ("GetSecretValue", "PutSecretValue", "DescribeSecret")),
                "arn:aws:secretsmanager:*:*:secret:rds-db-credentials/*",
            ),
            (
                ("secretsmanager:DeleteSecret", "secretsmanager:TagResource"),
                "arn:aws:secretsmanager:*:*:secret:rds-db-credentials/*",
            ),
        ),
    )
)
