"""An in-process moto S3 server on a free loopback port, with optional TLS and a rule that can answer any request."""

from __future__ import annotations

import logging
import secrets
import threading
from contextlib import contextmanager

import boto3
from moto.server import create_backend_app
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

KEYS = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}


def refuse(status, code, message="refused"):
    return Response(f'<?xml version="1.0"?>\n<Error><Code>{code}</Code><Message>{message}</Message></Error>', status)


def demand_checksums(request):
    """Refuse uploads as a bucket with Object Lock and a default retention does."""
    if request.method == "PUT" and "x-amz-checksum-sha256" not in request.headers:
        return refuse(400, "InvalidRequest", "a checksum is required")
    return None


class GuardedS3:
    """`rule` gets each request, and returns a response or else None to let moto answer."""

    def __init__(self):
        self._moto = create_backend_app("s3")
        self.rule, self.requests, self.bucket, self.endpoint, self.client = None, [], "", "", None

    def __call__(self, environ, start_response):
        request = Request(environ)
        self.requests.append(request)
        if self.rule is None or (response := self.rule(request)) is None:
            return self._moto(environ, start_response)
        request.get_data()
        return response(environ, start_response)

    @contextmanager
    def listen(self, tls_files=None):
        """Serve on another port, with the certificate and key in `tls_files` if there are any. Yields the endpoint."""
        server = make_server("127.0.0.1", 0, self, threaded=True, ssl_context=tls_files and tuple(map(str, tls_files)))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"{'https' if tls_files else 'http'}://127.0.0.1:{server.port}"
        finally:
            server.shutdown()

    def reset(self):
        """Drop the rule, and switch to a new bucket."""
        self.rule, self.bucket = None, f"bucket-{secrets.token_hex(4)}"
        self.client.create_bucket(Bucket=self.bucket)
        self.requests.clear()
        return self

    def put(self, *keys, data=b"x"):
        for key in keys:
            self.client.put_object(Bucket=self.bucket, Key=key, Body=data)

    def read(self, key):
        return self.client.get_object(Bucket=self.bucket, Key=key)["Body"].read()


@contextmanager
def run_guarded_s3():
    logging.getLogger("werkzeug").setLevel(logging.CRITICAL)
    s3 = GuardedS3()
    with s3.listen() as s3.endpoint:
        s3.client = boto3.client("s3", endpoint_url=s3.endpoint, region_name="us-east-1", **KEYS)
        yield s3
