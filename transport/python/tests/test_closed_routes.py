"""Which requests policy middleware denies while no node responds."""

import io
import json
import pathlib
import time
import unittest
from typing import Any
from unittest import mock

import stint
from stint._callers import Callers
from stint._closed_routes import ClosedRoutes
from stint._targets import matches
from stint.wsgi import RateLimitMiddleware
from support import PATIENCE, FakeNode, response
from test_middleware import call_wsgi, wsgi_app


def closing_all(**rule: Any) -> dict[str, Any]:
    return {"closed_version": "1", "closed": [{"rules": [rule], "attributes": {}}]}


def node_closing_deletes(test: unittest.TestCase, *later: dict[str, Any]) -> FakeNode:
    """It describes its policy, sends the later verdicts, and then fails."""
    described = closing_all(match=[{"methods": ["DELETE"], "segments": [], "end": "subtree"}])
    described["closed"][0].update(method_override=True, spellings={"assets": []})
    verdicts = [{"allowed": True, "callers": {"ipv6_prefix": 64, **described}}, *later]
    return FakeNode(test, lambda _: response(json.dumps({"verdicts": [verdicts.pop(0)]}).encode()) if verdicts else b"")


class ClosedRoutesTest(unittest.TestCase):
    def test_requests_match_as_at_a_node(self) -> None:
        file = json.loads(pathlib.Path("closed_routes.json").read_text())
        for example in file["examples"]:
            closed = ClosedRoutes("1", example["callers"]["closed"])
            for request, digit in zip(file["requests"][example["requests"]], example["closed"]):
                with self.subTest(policy=example["policy"], request=request):
                    is_closed = closed.fails_closed(request, Callers(example["callers"]), False)
                    self.assertEqual(is_closed, digit == "1")

    def test_only_the_patterns_of_a_route_are_tried(self) -> None:
        def pattern(*segments: list[str], **more: str) -> dict[str, Any]:
            return {"segments": segments, "end": "exact", **more}

        rules = [{"match": [pattern(["v1"], ["", ""], [f"r{n}"])]} for n in range(1000)]
        rules += [{"match": [pattern(["login"], host=f"h{n}.example")]} for n in range(1000)]
        rules += [{"match": [pattern(["v1.2"], ["stra\xdfe.txt"])]}]
        exempt = [{"match": [pattern(["v1"], ["free"], [f"r{n}"]) for n in range(1000)]}]
        spellings = {"assets": [], "any_case": True}
        policy = {"rules": rules, "routes": rules, "exempt": exempt, "attributes": {}, "spellings": spellings}
        closed = ClosedRoutes("1", [policy])
        for host, path, want in [
            ("", "/v1/x/r999", True), ("", "/V1/x/R999.json", True), ("", "/v1/free/r999", False), ("", "/v1/x/r1000", False),
            ("h999.example", "/login", True), ("other.example", "/login", False),
            ("", "/v1.2/STRA%E1%BA%9EE.txt.json", True), ("", "/v1.3/strasse.txt", False),
        ]:
            request = {"method": "GET", "path": path, "headers": {"host": host}, "peer": "192.0.2.1"}
            with self.subTest(host=host, path=path), mock.patch("stint._closed_routes.matches", wraps=matches) as tried:
                self.assertEqual(closed.fails_closed(request, Callers(), False), want)
                self.assertLess(tried.call_count, 10)

    def status_in_outage(self, *descriptions: dict[str, Any], **options: Any) -> str:
        """A node sends each description in turn, and then fails."""
        verdicts = [{"allowed": True, "callers": {"ipv6_prefix": 64, **described}} for described in descriptions]
        node = FakeNode(self, lambda _: response(json.dumps({"verdicts": [verdicts.pop(0)]}).encode()) if verdicts else b"")
        app = RateLimitMiddleware(wsgi_app, stint.Client(node.address, timeout=PATIENCE), **options)
        start = time.monotonic()
        for n in range(len(descriptions)):
            with mock.patch("time.monotonic", return_value=start + 2 * n):
                call_wsgi(app)
        status: str = call_wsgi(app)[0]
        return status[:3]

    def test_the_latest_description_applies(self) -> None:
        later: list[Any] = [({"closed_version": "1"}, "503"), ({"closed_version": "2", "closed": []}, "200")]
        for described, status in later:
            self.assertEqual(self.status_in_outage(closing_all(), described), status, described)

    def test_a_fallback_replaces_only_the_default_of_the_node(self) -> None:
        self.assertEqual(self.status_in_outage(closing_all(by_default=True)), "503")
        self.assertEqual(self.status_in_outage(closing_all(by_default=True), fallback="5/1m"), "200")
        self.assertEqual(self.status_in_outage(closing_all(), fallback="5/1m"), "503")

    def test_a_form_is_denied_only_if_it_was_read_and_names_the_closed_method(self) -> None:
        for form, is_read, want in [(b"a=1", False, "200"), (b"a=1", True, "200"), (b"a=1&_method=delete", True, "503")]:
            node = node_closing_deletes(self, *([{"allowed": False, "send_body": 100}] if is_read else []))
            app = RateLimitMiddleware(wsgi_app, stint.Client(node.address, timeout=PATIENCE))
            call_wsgi(app)
            body: Any = {"CONTENT_TYPE": "application/x-www-form-urlencoded", "CONTENT_LENGTH": str(len(form))}
            body["wsgi.input"] = io.BytesIO(form)
            self.assertEqual(call_wsgi(app, REQUEST_METHOD="POST", **body)[0][:3], want, (form, is_read))
