"""What all middleware shares: the calls to /v1/begin, /v1/wait and /v1/end, without I/O."""

import abc
import re
import string
from collections.abc import Container, Iterable, Iterator, Mapping, MutableMapping
from http import HTTPStatus
from typing import Any, NamedTuple
from urllib.parse import quote, unquote_to_bytes

from stint import Decision
from stint._caching import allowed_headers
from stint._core.check import _MAX_ATTRIBUTES, _texts
from stint._core.cluster import _Cluster
from stint._core.item import _Item, _encode_json
from stint._core.node import _Node
from stint._core.routes import _BEGIN, _CHECK, _WAIT, _Route
from stint._counting import Counting
from stint._fallback import Fallback
from stint._limits import Limits, Terms, share_headers
from stint._reads import EVERYTHING, UNKNOWN, Reads
from stint._targets import SMALL_FORM_BYTES, header_lines, methods_in_form

MAX_DRAIN_SECONDS = 600  # how long a response that counts tokens goes on after its client has left
_PART_BYTES = 256 << 10  # of a response body in one report
_COMPRESSED_BYTES = 8 << 20  # what a compressed body is taken to weigh, because the node inflates it
_CLIENT_LEFT = 499
_UNDECIDED = 204  # the status of a verdict if the node lacks something that was withheld
_MAX_NEW_TURNS = 2  # how often a request begins again after it has lost its place in a queue
_ATTRIBUTE_NAME = re.compile(r"[a-z][a-z0-9_-]{0,31}")
_PARTS_OF_REQUEST = ("method", "path", "host", "ip")
_LEFT_OUT = "(left out)"  # the entry of the attributes that lists such names

Headers = list[tuple[str, str]]  # with the bytes as Latin-1, as WSGI has them


class Call(NamedTuple):
    route: _Route
    item: _Item
    first: _Node | None = None
    trace: dict[str, str] | None = None


class Supplied:
    """Remembers the names that an application's function has returned. Threads can share it.

    The function is responsible for them. Where it leaves one out, as for a visitor who has not logged in, the node must
    not take it from a header instead.
    """

    def __init__(self) -> None:
        self._names: dict[str, None] = {}

    def complete(self, values: Mapping[str, object] | None) -> dict[str, str]:
        """Returns the attributes to send for the function's result. An empty one is absent."""
        if values is not None and not hasattr(values, "items"):
            raise TypeError(f"the attributes function returned a {type(values).__name__}: return a dict such as {{'user': 42}}")
        attributes: dict[str, str] = {}
        for name, text in _texts(values or {}).items():
            if text or name not in _PARTS_OF_REQUEST:
                attributes[name] = text or ""
            if len(self._names) < _MAX_ATTRIBUTES and _ATTRIBUTE_NAME.fullmatch(name):
                self._names[name] = None
        if len(attributes) < _MAX_ATTRIBUTES:
            attributes[_LEFT_OUT] = " ".join(name for name in list(self._names) if name not in attributes)
        return attributes


class Admission(abc.ABC):
    """One request until it has a verdict.

    If `wanted_bytes` is set, read that much of the body, or all of it, and pass it to `attach`.
    Otherwise, if `call` is set, send it and pass the answer to `record`.
    """

    verdict: Decision  # is set by `record`, or from the start if there is no call

    def __init__(self, call: Call | None, headers: Container[str] = ()) -> None:
        self.call = call
        self._is_authorized = "authorization" in headers
        self.wanted_bytes = 0
        self.form = b""  # the body, if it has been read: it may name another method

    @abc.abstractmethod
    def record(self, call: Call, answer: Decision) -> None:
        """Sets the next call, or the verdict."""

    def conclude(self) -> Decision:
        """Returns the verdict, once there is no call."""
        self.verdict._is_authorized = self._is_authorized
        return self.verdict

    def attach(self, body: bytes | None) -> None:
        """Only a policy reads the body."""

    def corrections(self, outcome: int | Exception) -> list[_Item]:
        """Returns the checks to send before the client gets an allowed request's response. Only its first call has any."""
        return []


class Exemption(Admission):
    """Lets a request pass that the application's `skip` has chosen."""

    def __init__(self) -> None:
        super().__init__(None)
        self.verdict = Decision(allowed=True)

    def record(self, call: Call, answer: Decision) -> None:
        """There is no call."""


class LimitsAdmission(Admission):
    """Applies the middleware's own limits."""

    def __init__(
        self, limits: Limits, counting: Counting, rule: str, state: MutableMapping[str, Any], request: dict[str, Any],
        terms: Terms, trace: dict[str, str],
    ) -> None:
        check = limits.check(rule, request, terms, wants_receipt=counting.count_if is not None)
        super().__init__(Call(_CHECK, limits.item_of(check), trace=trace), request["headers"])
        self._limits = limits
        self._counting = counting
        self._uncorrected: dict[str, Any] | None = None  # the check that it has sent, until the response starts
        self._rule = rule
        self._state = state
        self._request = request
        limits.declaration.note_check(state, check["key"])
        # One decorator may be on a route twice. Without a name, it has one counter there, and must spend only once.
        self._identity = (check["key"], *check["limits"])
        if earlier := state.get("stint.counted", {}).get(self._identity):
            self.call, self.verdict = None, earlier

    def record(self, call: Call, answer: Decision) -> None:
        self.call = None
        self.verdict = self._limits.complete(self._rule, call.item.fields, answer, self._request)
        self._uncorrected = call.item.fields
        share_headers(self.verdict, self._state)
        if self._limits.declaration.name is None and self.verdict:
            self._state["stint.counted"] = {**self._state.get("stint.counted", {}), self._identity: self.verdict}
        if not self.verdict and self.verdict["by"]:
            self._limits.note_denial(self._request, call.item.fields)

    def corrections(self, outcome: int | Exception) -> list[_Item]:
        check, self._uncorrected = self._uncorrected, None
        return self._counting.corrections(check, self.verdict, outcome) if check else []


class PolicyAdmission(Admission):
    """Applies the nodes' policies. `attributes` is None if the application has no function for them."""

    def __init__(
        self,
        cluster: _Cluster,
        request: dict[str, Any],
        attributes: dict[str, str] | None,
        policy: str | None,
        fallback: Fallback,
    ) -> None:
        self._cluster = cluster
        self._fallback = fallback
        self._request = request
        self._new_turns = 0
        self._reads = self._sent_reads = fallback.reads  # those for the next call, and those of the last
        self._body: bytes | None = None
        self._has_read = False  # the body is None then if the application has consumed it
        self._asked: Decision | None = None  # the last verdict that has asked for the body
        self._is_method_asked = False  # a verdict has asked for the form's `_method`
        self._has_body = False  # the last call has had some of it
        self._is_complete = False  # no more of it can follow
        request["headers"].update(cluster.trace())
        if attributes is not None:
            request["attributes"] = attributes
        if policy:
            request["policy"] = policy
        self._caller = fallback.fingerprint.of(request) if cluster.learns_holders else None
        super().__init__(None, request["headers"])
        self.verdict = Decision(allowed=False)  # the client may leave while its body is read
        self._begin()

    def record(self, call: Call, answer: Decision) -> None:
        self._learn(call, answer)
        self.call, self.verdict = None, answer
        if answer.get("queued"):
            ticket = _Item({"ticket": answer["ticket"]}, _encode_json(answer["ticket"]).encode())
            self.call = Call(_WAIT, ticket, answer._node)
        elif call.route is _WAIT and answer["error"] and self._new_turns < _MAX_NEW_TURNS:
            self._new_turns += 1
            self._begin()
        elif answer["status"] == _UNDECIDED:
            self._is_method_asked |= "send_method" in answer
            self._begin()
        elif answer.get("send_body") and not self._is_complete:
            self._asked = answer
            self.wanted_bytes = answer["send_body"] + 1  # the last byte shows whether it is longer
        elif answer.get("unsupported") and call.route is _BEGIN:
            self.call = self._check()
        else:
            self._finish(answer)

    def attach(self, body: bytes | None) -> None:
        """Takes the start of the body, or None if the application has consumed it."""
        self._body, self._has_read, self.wanted_bytes = body, True, 0
        self.form = body or self.form
        self._begin()

    def _learn(self, call: Call, answer: Decision) -> None:
        """Takes what a verdict says about the policy. Its `reads` is empty if the request has had the right list."""
        self._fallback.note_callers(answer)
        for text in answer.get("warnings", ()):
            self._cluster.warn_once(text)
        described = answer.pop("reads", None)
        if call.route is _BEGIN and described != {} and not answer["error"] and not answer.get("unsupported"):
            known = self._fallback.reads = Reads(described) if described else EVERYTHING
            self._reads = self._reads | known if answer["status"] == _UNDECIDED else known

    def _begin(self) -> None:
        """Sets a call with only what the policy reads, unless that needs the body first."""
        whole, reads = self._request, self._reads
        wants_method = self._is_method_asked or reads.wants_method_of(whole)
        if not self._has_read and (wants_method or reads.wants_fields_of(whole)):
            self.wanted_bytes = SMALL_FORM_BYTES + 1
            return
        self._sent_reads = reads
        request = {**whole, "path": reads.target_of(whole["path"]), "headers": reads.headers_of(whole)}
        if "path_alias" in whole:
            request["path_alias"] = reads.target_of(whole["path_alias"])
        request["headers"]["(reads)"] = reads.version
        if reads is UNKNOWN:  # a node that names nothing must not decide without the headers. The others ignore this peek.
            request["peek"] = True
        if wants_method:
            request["headers"]["(method)"] = methods_in_form({**whole, "form": self.form.decode("latin-1")})
        attached = self._add_body(request)
        self._has_body = bool(self._asked is not None or attached)
        weight = _COMPRESSED_BYTES if attached and "content-encoding" in whole["headers"] else 0
        self.call = Call(_BEGIN, _Item.of(self._fallback.asking(request), attached, weight, self._caller))

    def _add_body(self, request: dict[str, Any]) -> bytes | None:
        """Describes the body in a request, and returns the bytes to attach."""
        body, asked = self._body, self._asked
        if asked is not None and (body is None or len(body) > asked["send_body"]):  # policies cannot read it
            request["too_long"] = self._is_complete = True
            return None
        if body is None:
            return None
        wants_fields = self._reads.wants_fields_of(request) if asked is None else asked.get("send_fields")
        excerpt = self._reads.excerpt_of(self._request, body) if wants_fields else None
        if excerpt is None:
            self._is_complete = asked is not None
            return body if self._is_complete else None
        request["headers"]["(excerpt)"] = "1"
        request["size"] = max(request["size"], len(body))
        return excerpt

    def _check(self) -> Call:
        self._cluster.warn_once(
            "/v1/begin is not found, so the policy sees no headers, bodies or responses: "
            "let the gateway in front of the nodes pass /v1/begin, /v1/wait and /v1/end"
        )
        request = self._request
        attributes = {"method": request["method"], "path": request["path"], "ip": request["peer"]}
        for name in ("host", "origin", "content-type"):  # the last two shape a denial
            attributes[name] = next(iter(header_lines(request, name)), None)
        attributes.update(request.get("attributes", {}))
        attributes.pop(_LEFT_OUT, None)
        return Call(_CHECK, _Item.of_check({"attributes": attributes, "policy": request.get("policy"), "render": True}))

    def _finish(self, verdict: Decision) -> None:
        request = {**self._request, "form": self.form.decode("latin-1")} if self.form and verdict._unanswered else self._request
        self.verdict = self._fallback.complete(request, verdict, self._has_body)
        if "ticket" in self.verdict:
            self.verdict._withhold_query = self._sent_reads.target_of
        self._cluster.count({"policy": self._request.get("policy")}, self.verdict)


class Ticket:
    """Observes the response to a request whose end must be reported."""

    def __init__(self, verdict: Decision, method: str) -> None:
        self.verdict = verdict
        self.renew_seconds: float = verdict["renew_ms"] / 1000
        self.drains = bool(verdict.get("drain"))
        self.status = 0
        self.length: int | None = None  # the response's Content-Length
        self.size = 0  # of the request body, if it is declared
        self.received: int | None = None  # bytes of the request body, if they are counted
        self.has_body_failed = False  # it has ended before its declared size
        self.has_client_left = False
        self.has_ended = False
        self._has_body = method != "HEAD"
        self._headers: dict[str, Any] = {}
        self._is_start_due = bool(verdict.get("report_start"))
        self._written = 0
        self._sent = 0  # of the written bytes, those before the client left
        self._unreported = bytearray()

    def is_abandoned(self) -> bool:
        """Reports whether the client has left, and the application may have failed for that reason alone."""
        return self.has_client_left and (self.has_body_failed or not self.drains)

    def failure(self) -> str:
        """Returns the ending of a request whose application has raised an error."""
        return "abandoned" if self.is_abandoned() else "cut"

    def start(self, status: int, headers: Headers) -> None:
        # As at the proxy, a client that leaves before the response cannot pay less by it. One that is drained gets its
        # real outcome, because its application has not been told.
        self.status = _CLIENT_LEFT if self.is_abandoned() and (status >= 500 or not self.drains) else status
        withhold = self.verdict._withhold_query  # a node compares the query of a redirect with that of the request
        by_name = header_object(  # the fragment may have a token
            (name, withhold(text.partition("#")[0]) if name.lower() == "location" else text) for name, text in headers
        )
        self._headers = {name: by_name[name] for name in self.verdict.get("report_headers", by_name) if name in by_name}
        self.length = content_length(by_name.get("content-length"))

    def write(self, part: bytes) -> None:
        self._written += len(part)
        if self._has_body and not self.has_client_left:
            self._sent += len(part)
        if self.verdict.get("report_body") and not self.has_ended:
            self._unreported += part

    def is_complete(self) -> bool:
        """Reports whether the client will have the whole response with the part that was just written."""
        return self.length is not None and self._written >= self.length

    def ending_after(self, part: bytes | None) -> str | None:
        """Notes a part of the body, or its end, and returns the ending if the client will then have all of it."""
        self.write(part or b"")
        return "answered" if part is None or self.is_complete() else None

    def is_report_due(self) -> bool:
        return not self.has_ended and (self._is_start_due or len(self._unreported) >= _PART_BYTES)

    def reports(self, ending: str | None = None) -> Iterator[_Item]:
        """Yields the reports that bring the node up to date. Without an ending, the request runs on."""
        self._is_start_due, self.has_ended = False, ending is not None
        if ending and self.is_abandoned() and self.status in (0, _CLIENT_LEFT):
            ending = "abandoned"
        body, self._unreported = self._unreported, bytearray()
        report: dict[str, Any] = {"ticket": self.verdict["ticket"], "status": self.status, "headers": self._headers}
        report.update(sent=self._sent, received=self._body_size(ending))
        for at in range(0, len(body) or 1, _PART_BYTES):
            is_last = ending is not None and at + _PART_BYTES >= len(body)
            fields: dict[str, Any] = {**report, "ending": ending} if is_last else {**report, "running": True}
            if body:
                yield _Item.of({**fields, "offset": self._written - len(body) + at}, bytes(body[at:at + _PART_BYTES]))
            else:
                yield _Item.of(fields)

    def _body_size(self, ending: str | None) -> int:
        """Returns less than the declared size only if the upload has broken off. The node takes 0 for no report."""
        if self.received is None:
            return self.size
        if self.has_body_failed or ending not in (None, "answered"):
            return max(self.received, min(self.size, 1))
        return max(self.received, self.size)

    def renewal(self) -> _Item:
        return _Item.of({"ticket": self.verdict["ticket"], "running": True})

    def record(self, cluster: _Cluster, result: Decision) -> None:
        self.verdict["headers"] = result["headers"] or self.verdict["headers"]
        if result.get("slot_lost") and not self.has_ended:
            cluster.warn_once("a request has lost its concurrency slot, because it was not renewed within the limit's max")


def cancellation(verdict: Decision) -> _Item:
    """Returns the report for a request that the application will never get."""
    return _Item.of({"ticket": verdict["ticket"], "ending": "not_forwarded"})


def must_repeat(result: Decision) -> bool:
    """Reports whether a report has failed to reach the node that owns its request."""
    return result["via"] == "unavailable" or result.get("state") == "unavailable"


def target_of(path: bytes, raw_path: bytes | None, query: bytes) -> str:
    """Returns the path and the query as they were sent, unless the application routes on another path than that."""
    if raw_path and unquote_to_bytes(raw_path).decode(errors="replace") == path.decode(errors="replace"):
        target = quote(raw_path, safe=string.punctuation.replace("?", ""))
    else:
        target = quote(path, safe="/:@!$&'()*+,;=") or "/"
    return target + "?" + quote(query, safe="/:@!$&'()*+,;=?%[]") if query else target


def describe(
    method: str, target: str, headers: Headers, peer: str | None, may_stream: bool, alias: str | None = None
) -> dict[str, Any]:
    """Returns a request for /v1/begin."""
    by_name = header_object(headers)
    size = content_length(by_name.get("content-length"))
    if "transfer-encoding" in by_name or (size is None and may_stream):
        size = -1
    request = {"method": method, "path": target, "headers": by_name, "peer": peer, "size": size or 0}
    return {**request, "path_alias": alias} if alias else request


def header_object(headers: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Returns headers in the API's format. A repeated one is a list."""
    by_name: dict[str, Any] = {}
    for name, text in headers:
        name, value = name.lower(), text if text.isascii() else _non_ascii(text)
        earlier = by_name.get(name)
        by_name[name] = value if earlier is None else [*(earlier if isinstance(earlier, list) else [earlier]), value]
    return by_name


def _non_ascii(latin1: str) -> object:
    raw = latin1.encode("latin-1", "replace")
    try:
        return raw.decode()
    except UnicodeDecodeError:
        return {"latin1": raw.decode("latin-1")}


def content_length(value: object) -> int | None:
    text = value.strip() if isinstance(value, str) else ""
    return int(text) if text.isascii() and text.isdigit() and len(text) < 16 else None


def policy_headers(headers: Mapping[str, str]) -> Headers:
    return [(name, value.encode().decode("latin-1")) for name, value in headers.items()]


def with_policy_headers(headers: Headers, verdict: Decision) -> Headers:
    """Adds the policy's headers to a response, except those that the application has set."""
    return with_missing(headers, policy_headers(allowed_headers(verdict, headers)))


def with_missing(headers: Headers, added: Headers) -> Headers:
    present = {name.lower() for name, _ in headers}
    return [*headers, *(header for header in added if header[0].lower() not in present)]


def denial_headers(decision: Decision) -> Headers:
    """Returns the headers that the application's own response to a denial gets too."""
    return policy_headers({name: value for name, value in decision.answer()[1].items() if name != "Content-Type"})


def denial_status(own_status: int, decision: Decision) -> int:
    """A response without a status of its own has 200, which would hide the denial."""
    return decision.answer()[0] if own_status == HTTPStatus.OK else own_status


def denial(decision: Decision, method: str) -> tuple[int, Headers, bytes]:
    """Returns the status, headers and body to send for a request that the application does not get."""
    status, headers, text = decision.answer()
    body = text.encode()
    return status, policy_headers({**headers, "Content-Length": str(len(body))}), b"" if method == "HEAD" else body
