"""Test which login tokens a cluster accepts, and what its settings reveal."""

from __future__ import annotations

import json
import time

import pytest

from aurora_mysql.iam.identities import Identities, Principal
from aurora_mysql.iam.login_tokens import CONNECT, LoginRefusedError, TokenVerifier
from aurora_mysql.iam.request_context import Origin
from aurora_mysql.iam.stored_policies import wrap_policy
from tests.support.iam import format_policy, sign_token

ADDRESS, QUERY, KEY = "127.0.9.1:3306", "Action=connect&DBUser=app", ("AKIAANN", "ann's secret")
AMAZON = "us-east-1.rds.amazonaws.com:3306"
RESOURCE = "arn:aws:rds-db:us-east-1:123456789012:dbuser:cluster-A/"


@pytest.fixture
def document():
    def describe(name, policies, attached=()):
        return {"id": name.upper(), "arn": f"arn:{name}", "policies": policies, "attached": list(attached)}

    deny = format_policy("*", RESOURCE + "root", "Deny")
    return {
        "account": "123456789012",
        "session_key": "ab" * 32,
        "users": {
            "ann": describe("ann", {"own": format_policy(CONNECT, RESOURCE + "*")}, ["arn:deny"]),
            "bob": describe("bob", {}, ["arn:aws:iam::aws:policy/AmazonRDSFullAccess", "arn:deny"]),
        },
        "roles": {},
        "keys": {
            KEY[0]: {"user": "ann", "secret": KEY[1], "status": "Active"},
            "AKIAOLD": {"user": "ann", "secret": "old secret", "status": "Inactive"},
            "AKIABOB": {"user": "bob", "secret": "bob's secret", "status": "Active"},
        },
        "policies": {"arn:deny": {"versions": {"v1": format_policy("*"), "v2": deny}, "default": "v2"}},
    }


def verify(document, token, user="app", resource_id="cluster-A", client="10.0.0.1", tags=None, cluster_tags=None):
    settings = {"region": "us-east-1", "resource_id": resource_id, "addresses": [ADDRESS], "hosts": ["db2"]}
    settings |= {"names": ["shop.cluster-", "shop.cluster-ro-", "shop-1."]}
    settings["identities"] = Identities(document, tags).extract(CONNECT)
    settings |= {} if cluster_tags is None else {"tags": cluster_tags}
    return TokenVerifier(settings, ["[::1]:3307"]).verify(token, user, Origin(client, True), time.time())


def test_tokens_for_the_own_endpoints_are_accepted(document):
    names = (f"{name}x1.{AMAZON}" for name in ("shop.cluster-", "SHOP.cluster-ro-", "shop-1."))
    for address in (ADDRESS, "[::1]:3307", "db2:3307", *names):
        assert verify(document, sign_token(KEY, address, QUERY, age_s=880)).name == "ann"
    assert verify(document, sign_token(KEY, ADDRESS, QUERY).replace("/?", "?")).name == "ann"
    assert verify(document, sign_token(KEY, ADDRESS, "Action=connect&DBUser=a%20b%2B"), "a b+").name == "ann"


def test_other_tokens_are_refused_with_a_reason(document):
    token = sign_token(KEY, ADDRESS, QUERY)
    others = ["127.0.8.1:3306", "127.0.9.1:3307", "db2:1", f"shop.cluster-x.{AMAZON}0", f"shop.x.{AMAZON}"]
    others += [f"shop2.cluster-x.{AMAZON}", f"shop-1.cluster-x.{AMAZON}", f"shop.cluster-custom-x.{AMAZON}"]
    others += [f"shop.cluster-x.{AMAZON.replace('east', 'west')}"]
    cases = [
        *((sign_token(KEY, address, QUERY), "not an endpoint") for address in others),
        (sign_token(KEY, ADDRESS, QUERY, age_s=901), "expired"),
        (sign_token(KEY, ADDRESS, QUERY, age_s=901, expires_s=3600), "older than 15 minutes"),
        (sign_token(KEY, ADDRESS, QUERY, service="rds"), "not signed for rds-db"),
        (sign_token(KEY, ADDRESS, QUERY, region="eu-west-1"), "not signed for rds-db"),
        (sign_token(KEY, ADDRESS, "Action=other&DBUser=app"), "not connect"),
        (sign_token(KEY, ADDRESS, QUERY.replace("app", "App")), "another database user"),
        (sign_token(KEY, "127.0.8.1:3306", QUERY).replace("127.0.8.1", "127.0.9.1"), "does not match"),
        (token + "&DBUser=root", "does not match"),
        (sign_token(("AKIAOLD", "old secret"), ADDRESS, QUERY), "unknown or inactive"),
        (sign_token(("AKIABOB", "bob's secret"), ADDRESS, QUERY), "no policy of its owner"),
        (sign_token((*KEY, "AAAA" * 20), ADDRESS, QUERY), "session token"),
        *((token[:end], "") for end in range(len(token))),
    ]
    for text, reason in cases:
        with pytest.raises(LoginRefusedError) as caught:
            verify(document, text)
        assert reason in str(caught.value) and token[-64:] not in str(caught.value)
    with pytest.raises(LoginRefusedError, match="don't allow"):
        verify(document, sign_token(KEY, ADDRESS, "Action=connect&DBUser=root"), "root")
    with pytest.raises(LoginRefusedError, match="don't allow"):
        verify(document, token, resource_id="cluster-B")


def test_a_session_ends_with_its_token_or_its_role(document):
    document["roles"]["job"] = document["users"]["ann"] | {"id": "ROLE1"}

    def sign(expires_s):
        session = Identities(document).seal_session_token(
            Principal("roles", "job", "ROLE1", "arn"), "ASIA", "s", expires_s
        )
        return sign_token(("ASIA", "s", session), ADDRESS, QUERY)

    token = sign(time.time() + 60)
    assert verify(document, token).name == "job"
    with pytest.raises(LoginRefusedError, match="has expired"):
        verify(document, sign(time.time()))
    document["roles"]["job"]["id"] = "ROLE2"
    with pytest.raises(LoginRefusedError, match="role is unknown"):
        verify(document, token)


def test_conditions_see_the_client_and_the_tags(document):
    condition = {
        "IpAddress": {"aws:SourceIp": "10.0.0.0/24"},
        "Bool": {"aws:SecureTransport": True},
        "StringEqualsIfExists": {"aws:PrincipalTag/team": "blue", "aws:ResourceTag/stage": "test"},
    }
    own = format_policy(CONNECT, RESOURCE + "${aws:username}", condition=condition)
    document["users"]["ann"]["policies"]["own"] = wrap_policy(own)
    token = sign_token(KEY, ADDRESS, "Action=connect&DBUser=ann")
    known = {"tags": {"arn:ann": {"team": "blue"}}, "cluster_tags": {"stage": "test"}}
    assert verify(document, token, "ann", **known).name == "ann"
    for change in (
        *({"client": address} for address in ("10.0.1.1", "localhost")),
        *({"tags": tags} for tags in ({"arn:ann": {"team": "red"}}, None)),
        *({"cluster_tags": tags} for tags in ({"stage": "live"}, None)),
    ):
        with pytest.raises(LoginRefusedError, match="don't allow"):
            verify(document, token, "ann", **known | change)


def test_settings_have_only_the_secrets_that_logins_need(document):
    text = json.dumps(Identities(document).extract(CONNECT))
    assert KEY[1] in text
    assert not [secret for secret in ("bob", "old secret", document["session_key"]) if secret in text]
