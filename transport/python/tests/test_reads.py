"""What policy middleware sends of a request."""

import base64
import io
import json
import pathlib
import unittest
from typing import Any

import stint
from stint._reads import EVERYTHING, Reads
from stint._targets import methods_in_form
from stint.wsgi import RateLimitMiddleware
from support import PATIENCE, FakeNode, ticket_node
from test_middleware import call_wsgi, wsgi_app

CASES = json.loads(pathlib.Path("reads.json").read_text())
FORM = "application/x-www-form-urlencoded"
ALLOWED = {"allowed": True, "reads": {}}
READS = {"version": "1", "headers": ["content-type"], "method_paths": ["/items/"]}


def excerpt_of(reads: Reads, media: str, body: str) -> str | None:
    excerpt = reads.excerpt_of({"headers": {"content-type": media}}, body.encode())
    return None if excerpt is None else excerpt.decode()


class ExcerptTest(unittest.TestCase):
    def test_only_values_that_are_read_stay(self) -> None:
        for case in CASES["excerpts"]:
            with self.subTest(case["name"]):
                self.assertEqual(excerpt_of(Reads({**READS, **case["reads"]}), case["type"], case["body"]), case["excerpt"])

    def test_only_parameters_that_are_read_stay(self) -> None:
        for case in CASES["targets"]:
            self.assertEqual(Reads({**READS, **case["reads"]}).target_of(case["target"]), case["sent"], case["name"])

    def test_the_values_of_a_body_are_bounded_and_not_its_size(self) -> None:
        self.assertEqual(excerpt_of(Reads(READS), "application/json", json.dumps({"a": "\n" * 10_000_000})), '{"a": "x"}')
        for count, has_excerpt in [(100_000, True), (100_001, False)]:
            self.assertEqual(excerpt_of(Reads(READS), "application/json", json.dumps([1] * count)) is not None, has_excerpt)

    def test_too_many_parts_have_no_excerpt(self) -> None:
        for parts, has_excerpt in [(999, True), (1000, False)]:
            body = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n" * parts + "--b--"
            self.assertEqual(excerpt_of(Reads(READS), "multipart/form-data; boundary=b", body) is not None, has_excerpt, parts)

    def test_there_is_no_excerpt_without_a_list(self) -> None:
        self.assertIsNone(excerpt_of(EVERYTHING, FORM, "email=a"))

    def test_a_cookie_may_have_a_name_that_is_not_ascii(self) -> None:
        sent = Reads({**READS, "cookies": ["会话"]}).headers_of({"headers": {"cookie": "会话=é; 密码=secret"}})
        self.assertEqual(sent["cookie"], "会话=é; 密码=")


class MethodTest(unittest.TestCase):
    def test_a_compressed_form_is_searched(self) -> None:
        for case in CASES["compressed_forms"]:
            form = base64.b64decode(case["base64"]).decode("latin-1")
            headers = {"content-type": FORM, "content-encoding": case["encoding"]}
            request = {"method": "POST", "headers": headers, "size": len(form), "form": form}
            self.assertEqual(methods_in_form(request), case["methods"], case["name"])

    def post(self, node: FakeNode, path: str, form: bytes = b"password=secret&_method=PUT") -> list[Any]:
        """Posts after the first verdict, and returns the entry (method) of each call. The form claims its usual length."""
        app = RateLimitMiddleware(wsgi_app, stint.Client(node.address, timeout=PATIENCE))
        call_wsgi(app)
        node.next_check()
        body: Any = {"CONTENT_TYPE": FORM, "CONTENT_LENGTH": "27", "wsgi.input": io.BytesIO(form)}
        self.assertEqual(call_wsgi(app, REQUEST_METHOD="POST", PATH_INFO=path, **body)[0], "200 OK")
        calls = [node.next_check() for _ in range(node.checks.qsize())]
        self.assertNotIn("secret", str(calls))
        return [call["headers"].get("(method)") for call in calls]

    def test_a_form_is_read_only_on_the_listed_paths(self) -> None:
        first = {"allowed": True, "reads": READS}
        self.assertEqual(self.post(ticket_node(self, first, ALLOWED), "/items/7"), [["PUT"]])
        consumed = b""  # by outer middleware
        self.assertEqual(self.post(ticket_node(self, first, ALLOWED), "/login", consumed), [None])

    def test_a_node_can_ask_for_the_method(self) -> None:
        asking = {"allowed": False, "status": 204, "send_method": True, "reads": READS}
        for name, first in {"another spelling": {"reads": READS}, "after a node of 0.12.0": {}}.items():
            node = ticket_node(self, {"allowed": True, **first}, asking, ALLOWED)
            self.assertEqual(self.post(node, "/Items/7"), [None, ["PUT"]], name)
