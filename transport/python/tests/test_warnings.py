"""The warnings of middleware about settings that contradict each other."""

import json
import subprocess
import sys
import unittest
from typing import Any

import stint
import werkzeug
from stint.wsgi import RateLimitMiddleware
from support import PATIENCE, FakeNode, response, trusted_context

# Two users at one address send six requests each. It is a program, because Django's settings are global.
REST_FRAMEWORK = """
import sys, types, django, django.conf, stint, stint.django
django.conf.settings.configure(ALLOWED_HOSTS=["*"], REST_FRAMEWORK={"UNAUTHENTICATED_USER": None})
django.setup()
from rest_framework import authentication, decorators, response, test

class Tokens(authentication.TokenAuthentication):
    def authenticate_credentials(self, key):
        return types.SimpleNamespace(pk=key), None

limit = stint.django.rate_limit(stint.Client("memory://"), "5/1m", name="api", key=lambda request: request.user.pk)
api_view = lambda view: decorators.api_view()(decorators.authentication_classes([Tokens])(view))
hello = lambda request: response.Response()
view = api_view(limit(hello)) if sys.argv[1] == "below" else limit(api_view(hello))

def passes(user):
    request = test.APIRequestFactory().get("/", HTTP_AUTHORIZATION="Token " + user)
    request.user = types.SimpleNamespace(pk=None)
    return view(request).status_code == 200

print([sum(passes(user) for _ in range(6)) for user in ("ann", "bob")])
"""


class WarningsTest(unittest.TestCase):
    def warnings_of(self, client: stint.Client, headers: dict[str, str], **options: Any) -> str:
        app: Any = RateLimitMiddleware(werkzeug.Response(), client, **options)
        self.assertEqual(werkzeug.Client(app).get(headers=headers).status_code, 200)
        return "".join(client._cluster._warned)

    def test_a_policy_that_fails_closed(self) -> None:
        def respond(request: dict[str, Any]) -> bytes:
            described = {"ipv6_prefix": 64, "fails_closed": fails_closed, "closed_version": "1", "closed": []}
            callers = described if "(callers)" in request["headers"] else None
            return response(json.dumps({"verdicts": [{"allowed": True, "callers": callers}]}).encode())

        cases: list[Any] = [
            (True, "allow", None, True), (True, "deny", "5/1m", True), (True, "deny", None, False), (False, "allow", None, False),
            (True, None, None, False),
        ]
        for fails_closed, on_error, fallback, warns in cases:
            client = stint.Client(FakeNode(self, respond).address, on_error=on_error, timeout=PATIENCE)
            self.assertEqual("failure_mode: deny" in self.warnings_of(client, {}, fallback=fallback), warns, (on_error, fallback))

    def test_a_rule_that_only_a_node_can_match(self) -> None:
        described = {"ipv6_prefix": 64, "closed_version": "1", "closed": [{"rules": [], "attributes": {}, "omitted": ["pdf"]}]}
        node = FakeNode(self, lambda _: response(json.dumps({"verdicts": [{"allowed": True, "callers": described}]}).encode()))
        self.assertIn("the rule pdf has failure_mode: deny", self.warnings_of(stint.Client(node.address, timeout=PATIENCE), {}))

    def test_a_key_prefix_does_not_apply_to_policies(self) -> None:
        cases: list[Any] = [("?key_prefix=shop", None, True), ("?key_prefix=shop", "5/1m", False), ("", None, False)]
        for query, limits, warns in cases:
            client = stint.Client("stint://127.0.0.1:7070" + query)
            RateLimitMiddleware(werkzeug.Response(), client, limits=limits)
            self.assertEqual("key_prefix does not apply" in "".join(client._cluster._warned), warns, (query, limits))

    def test_tls_without_an_encrypted_address(self) -> None:
        self.assertRaisesRegex(ValueError, "nothing is encrypted", stint.Client, "stint://a:1", tls=trusted_context())
        for addresses in ("stints://a:1", ["a:1", "https://a:1"], "memory://"):
            self.assertFalse(stint.Client(addresses, tls=trusted_context())._cluster._warned, addresses)

    def test_an_empty_key_despite_credentials(self) -> None:
        token = {"Authorization": "Token a"}
        cases: list[Any] = [(lambda _: None, token, True), (lambda _: None, {}, False), (None, token, False)]
        cases += [(lambda _: None, {"X-Api-Key": "a"}, True), (lambda _: None, {"Idempotency-Key": "a"}, False)]
        for key, headers, warns in cases:
            self.assertEqual("is empty" in self.warnings_of(stint.Client("memory://"), headers, limits="5/1m", key=key), warns)

    def test_django_rest_framework_counts_by_user_or_warns(self) -> None:
        for place, allowed, warnings in [("below", "[5, 5]", 0), ("above", "[5, 0]", 1)]:
            run = subprocess.run([sys.executable, "-c", REST_FRAMEWORK, place], capture_output=True, text=True)
            self.assertEqual([run.stdout.strip(), run.stderr.count("below @api_view")], [allowed, warnings], run.stderr)
