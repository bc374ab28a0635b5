"""An OAuth token endpoint on loopback, whose tokens the brokers verify against a JWKS file."""

import base64
import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.secured_kafka import ADMIN

CLIENT_ID, CLIENT_SECRET, AUDIENCE = "gateway", "d41f0c77aa5e", "kafka"
ISSUER = "provider"


class IdentityProvider(ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), _TokenHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/token"
        self.key = rsa.generate_private_key(65537, 2048)
        public = jwt.algorithms.RSAAlgorithm.to_jwk(self.key.public_key(), as_dict=True)
        self.jwks = folder / "jwks.json"
        self.jwks.write_text(json.dumps({"keys": [public | {"kid": "1"}]}))


class _TokenHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        form = self.rfile.read(int(self.headers["Content-Length"]))
        credentials = base64.b64decode(self.headers["Authorization"].split()[1]).decode()
        is_valid = credentials == f"{CLIENT_ID}:{CLIENT_SECRET}" and b"grant_type=client_credentials" in form
        now = int(time.time())
        claims = {"sub": ADMIN, "iss": ISSUER, "aud": AUDIENCE, "iat": now, "exp": now + 3_600}
        token = jwt.encode(claims, jwt.Key.load(self.server.key, "RS256"), headers={"kid": "1"})
        body = json.dumps({"access_token": token} if is_valid else {"error": "invalid_client"}).encode()
        self.send_response(200 if is_valid else 401)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_arguments):
        pass
