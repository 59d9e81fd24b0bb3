"""The attributes that a topic may have. This module does no I/O."""

from __future__ import annotations

import json
import re

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.services.sns.signing import DIGESTS
from aurora_mysql.manager.services.sns.topic_policy import check_policy

MAX_DISPLAY_NAME_CHARS = 100
#: The attributes of features that don't exist here, with the value that turns each off. Terraform sends some of them.
_TURNED_OFF = {
    r"(Application|Firehose|HTTP|Lambda|SQS)SuccessFeedbackSampleRate": "0",
    r"(Application|Firehose|HTTP|Lambda|SQS)(Success|Failure)FeedbackRoleArn|DeliveryPolicy|KmsMasterKeyId": "",
    r"FifoTopic|ContentBasedDeduplication": "false",
    r"TracingConfig": "PassThrough",
}


def build_defaults(arn: str, account: str) -> dict[str, str]:
    """Return the attributes of a new topic. Its policy leaves every decision to the account's IAM policies."""
    principal = {"AWS": f"arn:aws:iam::{account}:root"}
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sns:*", "Resource": arn}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    return {"DisplayName": "", "Policy": policy, "SignatureVersion": "2"}


def check_attribute(name: str, value: str, account: str) -> None:
    """Raise InvalidParameter unless a topic can have this attribute."""
    if name == "DisplayName":
        if len(value) > MAX_DISPLAY_NAME_CHARS or not value.isprintable():
            raise InvalidParameter(f"DisplayName has at most {MAX_DISPLAY_NAME_CHARS} printable characters.")
    elif name == "SignatureVersion":
        if value not in DIGESTS:
            raise InvalidParameter("SignatureVersion must be 1 or 2.")
    elif name == "Policy":
        check_policy(value, account)
    elif not any(re.fullmatch(names, name) and value in ("", off) for names, off in _TURNED_OFF.items()):
        raise InvalidParameter(f"aurora-mysql does not support the topic attribute {name[:100]}.")
