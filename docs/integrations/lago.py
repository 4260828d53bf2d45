#!/usr/bin/env python3
"""Sends Stint's usage to Lago. Run it every five minutes: see docs/guides/billing.md.

A tally is the usage of one hour, customer, rule and subscription. Each run sends what a tally has gained, as its next
numbered event. The ID of an event follows from the tally and that number, so Lago can be asked what it already has.
Hits whose amount Stint has assumed have a tally of their own, which is held back until an operator decides.
If Stint loses hits that the job has read, the job keeps them, so that a loss never passes for a refund.
It concludes nothing from a gap that may close.
"""

import argparse
import dataclasses
import email.utils
import fcntl
import hashlib
import http.client
import itertools
import json
import os
import re
import sqlite3
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from typing import Any, ClassVar

MINUTE = 60
HOUR = 3600
DAY = 24 * HOUR
LOOK_BACK = 3 * HOUR  # a client reports an outage only after it has ended
RETENTION = 62 * DAY  # of Stint's hours, with a margin
MINUTE_RETENTION = 2 * DAY - 2 * HOUR  # of Stint's minutes, with a margin
PEAK_MEMORY = 7 * DAY  # of the busiest hour of each rule
INVOICE_MINUTE = 10 * 60  # Lago makes its invoices at ten past each hour
INVOICE_MARGIN = 2 * 60  # for a slow request, and for clocks that differ
READ_TIME = 10  # a report can have hits that are dated this long after its end, by a slow node or a fast clock
BATCH = 100  # Lago's maximum
PAUSES = (1, 2, 4, 8, 16)  # seconds before each retry
MAX_PAUSE = 2 * 60  # a longer one is left to a later run
QUIET_TIME = 2  # seconds of work or waiting that need no message
SMOKE_TEST = 20  # requests without a customer that say nothing about a new setup
STINT_UNAVAILABLE = 3  # its exit status
FREE = "none"  # the subscription of a customer who does not pay
ADDRESS = re.compile(r"(ip|remote_address)=[^,]*")

# These explain the causes in a row's "assumed". Its other estimated hits are UNREPORTED.
HELD_CAUSES = {
    "response_unseen": "the integration sees no response, so these are reservations; use stint proxy, ext_proc or middleware",
    "status_unseen": "the rule has outcomes, but the integration sees no status; use stint proxy, ext_proc or middleware",
    "body_unseen": "the request's body decides the cost or the rule, but the integration does not see it; use one that does",
    "price_unknown": "there was no price for {subject}; check the table of prices",
    "cost_unreadable": "a value that decides the cost or the rule could not be read from the request",
    "spelling": "the rule or the price fits only another spelling of the path; "
                "if your API serves the route there, list that spelling in the policy",
    "caller_untrusted": "an untrusted client has named the caller; if that is your gateway, list it in trusted_proxies",
    "charge_denied": "Envoy may have refused these requests; "
                     "if it sends costs after the response, pass --bill-denied with this rule; if in advance, write them off",
}
UNCOUNTED_CAUSES = {
    "response_cut": "Stint has cut them before their cost was known, so they were free; "
                    "set --leave-timeout above the longest response",
    "count_unclear": "the tokens are unclear in {subject}",
}
UNREPORTED = "no response or settlement has reported their cost"

Json = dict[str, Any]


class Failure(Exception):
    """Ends a run. The next one goes on from there."""


class PassingFailure(Failure):
    """May be over after a pause, which is the number of seconds that the server has asked for."""

    def __init__(self, text: str, pause: float = 0) -> None:
        super().__init__(text)
        self.pause = pause


class RateLimited(PassingFailure):
    """Says that Lago has not processed the request."""


def with_retries[T](attempt: Callable[[], T]) -> T:
    for backoff in PAUSES:
        try:
            return attempt()
        except PassingFailure as failure:
            pause = max(failure.pause, backoff)
            if pause > MAX_PAUSE:
                raise
            if pause > QUIET_TIME:
                print(f"retrying in {pause:.0f} s: {failure}", flush=True)
            time.sleep(pause)
    return attempt()


def pause_after(error: urllib.error.HTTPError) -> float:
    """Lago's own 429 has X-RateLimit-Reset, in seconds. A gateway before it may send Retry-After."""
    text = error.headers.get("Retry-After", "").strip()
    if not text and error.code == 429:
        text = error.headers.get("X-RateLimit-Reset", "").strip()
    if re.fullmatch(r"\d+(\.\d+)?", text):
        return float(text)
    date = email.utils.parsedate_tz(text)
    return email.utils.mktime_tz(date) - time.time() if date else 0


def seconds(text: str) -> int:
    at = datetime.fromisoformat(text)
    return int(at.replace(tzinfo=at.tzinfo or UTC).timestamp())


def iso(at: int) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def hour_of(at: float) -> int:
    return int(at) // HOUR * HOUR


def part_of(whole: int, hits: int) -> int:
    """Limits hits to the range from 0 to whole, which is negative for a refund."""
    return sorted([0, hits, whole])[1]


def rows_of(report: Json) -> Iterator[tuple[str, Json, Json]]:
    """Yields each row of a customer with its account, which names its policy, rule and key, and with its period."""
    for period in report["periods"]:
        for row in period["entries"]:
            if not ADDRESS.fullmatch(row["key"]):
                yield json.dumps([row.get("policy", ""), row["rule"], row["key"]]), row, period


def parts_of(row: Json) -> Iterator[tuple[str, Json]]:
    """Yields each part of a row with its subscription, or with "" if it had none. The last used comes last."""
    for part in row.get("parts") or [row]:
        yield part.get("columns", {}).get("subscription", ""), part


def splits_of(row: Json) -> dict[str, Split]:
    """Returns the hits of a row by their subscription."""
    assumed = sum(cause["estimated_hits"] for cause in row.get("assumed", []))
    hits: Counter[str] = Counter()
    estimated: Counter[str] = Counter()
    for subscription, part in parts_of(row):
        hits[subscription] += part["hits"]
        estimated[subscription] += part.get("estimated_hits", 0)
    splits = {}
    for subscription, estimates in estimated.items():
        own = min(estimates, assumed, key=abs)  # a row does not say which of its parts has them, so each may
        splits[subscription] = Split(exact=hits[subscription] - estimates, unreported=estimates - own, assumed=own)
    return splits


def explain(assumed: Json) -> str:
    text = {**HELD_CAUSES, **UNCOUNTED_CAUSES}.get(assumed["cause"], "{cause}")
    return text.format(cause=assumed["cause"], subject=assumed.get("subject", "further requests"))


def run_stint(*arguments: str) -> Json:
    result = subprocess.run(["stint", *arguments], stdout=subprocess.PIPE)
    if result.returncode != 0:
        kind = PassingFailure if result.returncode == STINT_UNAVAILABLE else Failure
        raise kind(f"stint {' '.join(arguments)} has failed")
    return dict(json.loads(result.stdout))


def usage_since(since: int, *flags: str) -> Json:
    return with_retries(lambda: run_stint("usage", "--json", f"--since={iso(since)}", "--column=subscription", *flags))


def read_hours(since: int, until: int | None) -> Json:
    report = usage_since(since, "--per=hour", *([f"--until={iso(until)}"] if until else []))
    if report.get("in_memory"):
        raise Failure("a restart may have lost usage: give all nodes a directory for --data")
    if report.get("inexact"):
        raise Failure(f"the report is inexact: {report.get('warnings')}")
    return report


class NoRedirects(urllib.request.HTTPRedirectHandler):
    """A redirect would turn a POST into a GET, whose success says nothing about the events."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


class Lago:
    def __init__(self, url: str, key: str) -> None:
        self._url = url.rstrip("/") + "/api/v1/"
        self._headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json", "User-Agent": "stint-lago"}
        self._opener = urllib.request.build_opener(NoRedirects)
        self._terminated: dict[str, Json] = {}

    def get(self, path: str, may_lack: bool = False) -> Json:
        return with_retries(lambda: self.call(path, may_lack=may_lack))

    def call(self, path: str, body: Json | None = None, may_lack: bool = False) -> Json:
        request = urllib.request.Request(self._url + path, json.dumps(body).encode() if body else None, self._headers)
        try:
            with self._opener.open(request, timeout=30) as response:
                return dict(json.load(response))
        except urllib.error.HTTPError as error:
            text = error.read(1000).decode(errors="replace")
            if may_lack and error.code == 404 and "_not_found" in text:
                return {}
            message = f"Lago has not taken the request for {path}: {error.code} {' '.join(text.split())}"
            if error.code == 429:
                raise RateLimited(message, pause_after(error)) from error
            is_repeat = error.code == 422 and "value_already_exist" in text  # of an event whose response was lost
            if error.code == 408 or error.code >= 500 or is_repeat:
                raise PassingFailure(message, pause_after(error)) from error
            raise Failure(message) from error
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise PassingFailure(f"Lago has not taken the request for {path}: {error}") from error

    def each(self, name: str, filters: str = "") -> Iterator[Json]:
        page = 1
        while page:
            response = self.get(f"{name}?per_page=100&page={page}{filters}")
            yield from response[name]
            page = response["meta"]["next_page"]

    def active_subscriptions(self) -> dict[str, Json]:
        return {found["external_id"]: found for found in self.each("subscriptions")}

    def subscription(self, external_id: str, status: str) -> Json:
        found = self.get(f"subscriptions/{urllib.parse.quote(external_id, safe='')}?status={status}", may_lack=True)
        return dict(found.get("subscription", {}))

    def customer_of_terminated(self, subscription: str) -> Any:
        if subscription not in self._terminated:
            self._terminated[subscription] = self.subscription(subscription, "terminated")
        return self._terminated[subscription].get("external_customer_id")

    def sums_of_hits(self) -> dict[str, Json]:
        metrics = self.each("billable_metrics")
        return {m["code"]: m for m in metrics if m["aggregation_type"] == "sum_agg" and m["field_name"] == "hits"}


class Plans:
    """A subscription with overrides has a copy of its plan. The copy has the same code, but may have other charges."""

    def __init__(self, lago: Lago) -> None:
        self._lago = lago
        self._shared = {plan["code"]: plan for plan in lago.each("plans")}
        self._overridden = {found["external_id"] for found in lago.each("subscriptions", "&overridden=true")}
        self._copies: dict[str, Json] = {}

    def has_charge(self, subscription: Json, metric: str) -> bool:
        name = subscription["external_id"]
        if name in self._overridden and name not in self._copies:
            self._copies[name] = self._lago.subscription(name, "active").get("plan", {})
        plan = self._copies.get(name) or self._shared.get(subscription["plan_code"], {})
        return any(charge["billable_metric_code"] == metric for charge in plan.get("charges", []))


def invoiced_time(used_at: int, subscription: Json, now: float) -> int | None:
    """Returns the time nearest to used_at for which Lago has yet to make an invoice, or None if the event must wait."""
    period = seconds(subscription["current_billing_period_started_at"])
    next_period = seconds(subscription["current_billing_period_ending_at"]) + 1
    if now >= next_period:  # it has begun during this run
        period = next_period
    last_invoice = period + (INVOICE_MINUTE - period) % HOUR
    earliest = period - DAY if now < last_invoice - INVOICE_MARGIN else period
    at = used_at if used_at >= earliest else period
    # A downgrade replaces the subscription when that invoice is made, and neither covers the minutes before.
    if subscription.get("next_plan_code") and at >= period and now < last_invoice + HOUR:
        return None
    return max(at, seconds(subscription["started_at"]) + 1)  # the start has a fraction


@dataclasses.dataclass
class Tally:
    TABLE: ClassVar[str] = "tallies"

    account: str
    hour: int
    subscription: str
    used_at: int = 0  # the last second that was read when `due` changed
    due: int = 0
    sent: int = 0
    events: int = 0  # how many make up `sent`
    written_off: int = 0

    @property
    def place(self) -> tuple[str, int, str]:
        return self.account, self.hour, self.subscription

    @property
    def closed(self) -> int:
        return self.sent + self.written_off

    @property
    def unsent(self) -> int:
        return self.due - self.closed

    @property
    def rule(self) -> str:
        return str(json.loads(self.account)[1])

    @property
    def key(self) -> str:
        return str(json.loads(self.account)[2])

    def describe(self) -> str:
        return f"{json.dumps(self.key)} under {self.rule}"

    def next_id(self) -> str:
        """It must never change, or usage would be sent again."""
        name = json.dumps([self.account, self.hour, self.subscription])
        return f"{hashlib.sha256(name.encode()).hexdigest()[:32]}-{self.events + 1}"

    def next_event(self, subscription: str, timestamp: int, properties: Json) -> Json:
        return {
            "transaction_id": self.next_id(), "external_subscription_id": subscription,
            "code": self.rule, "timestamp": timestamp, "properties": properties,
        }

    def add_event(self, hits: int) -> None:
        self.sent += hits
        self.events += 1


@dataclasses.dataclass
class HeldTally(Tally):
    """Has hits whose amount is assumed."""

    TABLE: ClassVar[str] = "held"

    reasons: str = ""  # one in each line

    def next_id(self) -> str:
        return "held-" + super().next_id()


@dataclasses.dataclass
class Split:
    """Divides hits between a Tally and its HeldTally. A hit that was billed or written off in one never moves to the other."""

    exact: int = 0
    unreported: int = 0
    assumed: int = 0
    released_unreported: int = 0  # to the Tally, by --bill-estimates
    released_assumed: int = 0  # likewise, which only the job of 0.8.0 does
    closed_unreported: int = 0  # billed or written off in the HeldTally

    @property
    def amounts(self) -> list[int]:
        return [self.exact, self.unreported, self.assumed]

    @property
    def estimated(self) -> int:
        return self.unreported + self.assumed

    @property
    def released(self) -> int:
        return self.released_unreported + self.released_assumed

    @property
    def open_unreported(self) -> int:
        return self.unreported - self.released_unreported - self.closed_unreported

    @property
    def due(self) -> int:
        """Returns what is due in the Tally."""
        return self.exact + self.released

    def keep_decisions(self, before: Split, held: HeldTally) -> None:
        closed = before.closed_unreported
        if not held.unsent:  # an operator decides on all its hits at once
            closed += before.open_unreported
        self.set_decisions(before.released_unreported, before.released_assumed, closed)

    def infer_decisions(self, tally: Tally, held: HeldTally) -> None:
        """Takes what the Tally has closed beyond the exact hits for estimates. In doubt, a hit stays held back."""
        surplus, rest = tally.closed - self.exact, self.estimated - held.closed
        is_evident = surplus > 0 or surplus == rest  # another shortfall is just new usage
        released = part_of(rest, surplus) if is_evident and tally.closed else 0
        unreported = part_of(self.unreported, released)
        self.set_decisions(unreported, released - unreported, held.closed)

    def set_decisions(self, released_unreported: int, released_assumed: int, closed_unreported: int) -> None:
        """Leaves out the estimates that a settlement has replaced since."""
        self.released_unreported = part_of(self.unreported, released_unreported)
        self.released_assumed = part_of(self.assumed, released_assumed)
        self.closed_unreported = part_of(self.unreported - self.released_unreported, closed_unreported)


@dataclasses.dataclass
class Loss:
    """Is a time of which Stint lacks usage: the gap of a node, or a run that it has forgotten."""

    name: str  # changes if usage of that time goes or returns
    begins: int
    ends: int
    node: str  # or REGION/*
    may_close: bool = False


def loss_since(hour: int, gap: Json) -> Loss:
    """Names a gap by what stays the same while a node is down. Its end and its estimated size grow."""
    begins, size = max(seconds(gap["from"]), hour), gap.get("size", {})
    requests = None if size.get("estimate") else size.get("requests")
    return Loss(json.dumps([gap["node"], begins, requests]), begins, seconds(gap["to"]), gap["node"], bool(gap.get("may_close")))


@dataclasses.dataclass
class Reading:
    """Is what the job has last read of one account, hour and subscription. Its lists are like Split.amounts."""

    until: int = 0  # the end of the time that was read
    losses: list[str] = dataclasses.field(default_factory=list)  # the names of those that the hour had then
    had: list[int] = dataclasses.field(default_factory=Split().amounts.copy)  # including lost
    lost: list[int] = dataclasses.field(default_factory=Split().amounts.copy)  # what was read once, and Stint now lacks
    is_inherited: bool = False  # Lago has events that no reading accounts for, as after a loss of the state


@dataclasses.dataclass
class Checkpoint:
    """Has the last Reading before a gap that may close. The later ones are provisional: they may lack a refund."""

    reading: Reading
    away: list[str] = dataclasses.field(default_factory=list)  # the nodes of those gaps
    has_doubt: bool = False  # it is named only if the gap lasts
    provisional_until: int = 0  # of the last provisional reading

    def was_away(self, node: str) -> bool:
        return any(node == away or (away.endswith("/*") and node.startswith(away[:-1])) for away in self.away)


class State:
    """Has the recent and the unsent tallies. Stint and Lago can restore all but the write-offs of hits that were not held.

    The job of 0.8.0 reads marks and tallies too, so their columns are fixed.
    """

    AT_PLACE = "account = ? AND hour = ? AND subscription = ?"

    def __init__(self, path: str) -> None:
        self.db = sqlite3.connect(path)
        self.db.executescript("""
            CREATE TABLE IF NOT EXISTS marks (name PRIMARY KEY, value);
            CREATE TABLE IF NOT EXISTS tallies (account, hour, subscription, used_at, due, sent, events, written_off,
                PRIMARY KEY (account, hour, subscription));
            CREATE TABLE IF NOT EXISTS held (account, hour, subscription, used_at, due, sent, events, written_off, reasons,
                PRIMARY KEY (account, hour, subscription));
            CREATE TABLE IF NOT EXISTS splits (account, hour, subscription, exact, unreported, assumed,
                released_unreported, released_assumed, closed_unreported, PRIMARY KEY (account, hour, subscription));
            CREATE TABLE IF NOT EXISTS readings (account, hour, subscription, reading, PRIMARY KEY (account, hour, subscription));
            CREATE TABLE IF NOT EXISTS checkpoints (account, hour, subscription, checkpoint,
                PRIMARY KEY (account, hour, subscription));
            CREATE TABLE IF NOT EXISTS runs (id PRIMARY KEY, begins, ends, is_forgotten);
            CREATE TABLE IF NOT EXISTS posted (id PRIMARY KEY, hits);
            CREATE TABLE IF NOT EXISTS unused_ids (id PRIMARY KEY);
            CREATE TABLE IF NOT EXISTS customer_hits (rule, hour, hits, PRIMARY KEY (rule, hour));
        """)

    def mark(self, name: str) -> int:
        found = self.db.execute("SELECT value FROM marks WHERE name = ?", [name]).fetchone()
        return int(found[0]) if found else 0

    def commit_mark(self, name: str, value: int) -> None:
        self.db.execute("REPLACE INTO marks VALUES (?, ?)", [name, value])
        self.db.commit()

    def put_customer_hits(self, rule: str, hour: int, hits: int) -> None:
        self.db.execute("REPLACE INTO customer_hits VALUES (?, ?, ?)", [rule, hour, hits])

    def peak(self, rule: str) -> int:
        """Returns the hits of a rule's customers in their busiest recent hour."""
        return int(self.db.execute("SELECT max(hits) FROM customer_hits WHERE rule = ?", [rule]).fetchone()[0] or 0)

    def tallies[T: Tally](self, kind: type[T], condition: str, *values: object) -> list[T]:
        return [kind(*row) for row in self.db.execute(f"SELECT * FROM {kind.TABLE} WHERE {condition} ORDER BY used_at", values)]

    def find[T: Tally](self, kind: type[T], blank: Tally) -> T:
        found = self.tallies(kind, self.AT_PLACE, *blank.place)
        return found[0] if found else kind(*blank.place, used_at=blank.used_at)

    def subscriptions(self, blank: Tally) -> Iterator[str]:
        """Yields those that have a tally in the account and hour of blank."""
        kinds: list[type[Tally]] = [Tally, HeldTally]
        for kind in kinds:
            for tally in self.tallies(kind, "account = ? AND hour = ?", blank.account, blank.hour):
                yield tally.subscription

    def split(self, blank: Tally) -> Split | None:
        found = self.db.execute(f"SELECT * FROM splits WHERE {self.AT_PLACE}", blank.place).fetchone()
        return Split(*found[len(blank.place):]) if found else None

    def put_split(self, blank: Tally, split: Split) -> None:
        self.db.execute("REPLACE INTO splits VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", blank.place + dataclasses.astuple(split))

    def reading(self, blank: Tally) -> Reading:
        found = self.db.execute(f"SELECT reading FROM readings WHERE {self.AT_PLACE}", blank.place).fetchone()
        return Reading(**json.loads(found[0])) if found else Reading()

    def put_reading(self, blank: Tally, reading: Reading) -> None:
        self.db.execute("REPLACE INTO readings VALUES (?, ?, ?, ?)", [*blank.place, json.dumps(vars(reading))])

    def checkpoint(self, blank: Tally) -> Checkpoint | None:
        found = self.db.execute(f"SELECT checkpoint FROM checkpoints WHERE {self.AT_PLACE}", blank.place).fetchone()
        if not found:
            return None
        fields = json.loads(found[0])
        return Checkpoint(Reading(**fields.pop("reading")), **fields)

    def put_checkpoint(self, blank: Tally, checkpoint: Checkpoint) -> None:
        text = json.dumps(dataclasses.asdict(checkpoint))
        self.db.execute("REPLACE INTO checkpoints VALUES (?, ?, ?, ?)", [*blank.place, text])

    def drop_checkpoint(self, blank: Tally) -> None:
        self.db.execute(f"DELETE FROM checkpoints WHERE {self.AT_PLACE}", blank.place)

    def forgotten_runs(self, report: Json) -> list[Loss]:
        """Stores the runs of a report, and returns those of its time that only earlier reports had."""
        if "runs" not in report:  # it leaves out an empty list
            return []
        runs = {run["id"]: (seconds(run["from"]), seconds(run["to"])) for run in report["runs"]}
        self.db.executemany("REPLACE INTO runs VALUES (?, ?, ?, 0)", [(name, *times) for name, times in runs.items()])
        times = [seconds(report["to"]), seconds(report["from"])]
        known = self.db.execute("SELECT id, begins, ends FROM runs WHERE begins < ? AND ends > ?", times)
        return [Loss(name, begins, ends, name.rpartition("@")[0]) for name, begins, ends in known if name not in runs]

    def set_forgotten(self, run: Loss) -> bool:
        """Reports whether that is news."""
        return bool(self.db.execute("UPDATE runs SET is_forgotten = 1 WHERE id = ? AND NOT is_forgotten", [run.name]).rowcount)

    def put_posted(self, event: Json) -> None:
        self.db.execute("REPLACE INTO posted VALUES (?, ?)", [event["transaction_id"], event["properties"]["hits"]])

    def has_posted(self, event_id: str, hits: int) -> bool:
        """Reports whether an event is that of a run which has not seen Lago's response."""
        return bool(self.db.execute("SELECT 1 FROM posted WHERE id = ? AND hits = ?", [event_id, hits]).fetchone())

    def is_posted(self, event_id: str) -> bool:
        return bool(self.db.execute("SELECT 1 FROM posted WHERE id = ?", [event_id]).fetchone())

    def put(self, tally: Tally) -> None:
        values = dataclasses.astuple(tally)
        self.db.execute(f"REPLACE INTO {tally.TABLE} VALUES ({', '.join('?' * len(values))})", values)

    def write_off(self, tally: Tally) -> None:
        tally.written_off += tally.unsent
        self.put(tally)

    def is_unused(self, event_id: str) -> bool:
        """Reports whether Lago is known to lack an event. That spares a run the questions of an interrupted one."""
        return bool(self.db.execute("SELECT 1 FROM unused_ids WHERE id = ?", [event_id]).fetchone())

    def set_unused(self, event_id: str, is_unused: bool) -> None:
        self.db.execute("REPLACE INTO unused_ids VALUES (?)" if is_unused else "DELETE FROM unused_ids WHERE id = ?", [event_id])

    def drop_settled(self) -> None:
        self.db.execute("DELETE FROM unused_ids")
        self.db.execute("DELETE FROM posted")
        self.db.execute("DELETE FROM runs WHERE ends < ?", [self.mark("read_from")])
        for table in "splits", "readings", "checkpoints":
            self.db.execute(f"DELETE FROM {table} WHERE hour < ?", [self.mark("read_from")])
        self.db.execute("DELETE FROM customer_hits WHERE hour < ?", [self.mark("read_from") - PEAK_MEMORY])
        for table in Tally.TABLE, HeldTally.TABLE:
            self.db.execute(f"DELETE FROM {table} WHERE hour < ? AND due = sent + written_off", [self.mark("read_from")])


class Statement:
    """Adds up what a run has to say about all hits. Problems go to the standard error, and fail the run."""

    def __init__(self) -> None:
        self.has_problems = False
        self.sent_hits = 0
        self.sent_events = 0
        self._amounts: Counter[tuple[str, str, bool]] = Counter()
        self._shown_at = time.monotonic()

    def add(self, heading: str, amount: int, text: str, is_problem: bool = False) -> None:
        self._amounts[heading, text, is_problem] += amount

    def complain(self, text: str) -> None:
        self.has_problems = True
        print(text, file=sys.stderr)

    def show_progress(self, text: str) -> None:
        if time.monotonic() - self._shown_at > QUIET_TIME:
            print(f"working: {text}", flush=True)
            self._shown_at = time.monotonic()

    def show(self) -> None:
        print(f"sent: {self.sent_hits} hits in {self.sent_events} events", flush=True)
        for (heading, text, is_problem), amount in sorted(self._amounts.items()):
            if amount and is_problem:
                self.complain(f"{heading}: {amount} {text}")
            elif amount:
                print(f"{heading}: {amount} {text}", flush=True)


class Job:
    def __init__(self, options: argparse.Namespace, state: State, lago: Lago) -> None:
        self.options = options
        self.state = state
        self.lago = lago
        self.statement = Statement()
        self.start = 0  # earlier usage is not this job's
        self.starts: dict[str, int] = {}  # of the accounts that have their own
        self.inexact: set[tuple[str, int]] = set()  # the accounts and hours whose rows may be too low
        self.losses: dict[int, list[Loss]] = {}  # by the hour of a tally
        self.history_begins = 0
        self.sent_in_loss: set[tuple[str, int, str]] = set()  # the places with an inherited event of a time that is lost
        self.forgotten: list[Loss] = []  # the runs that Stint no longer knows
        self.rereads: dict[tuple[int, int], dict[str, Json] | None] = {}  # see reread
        self.was_interrupted = not state.mark("is_confirmed")  # Lago may then have events that the state lacks
        self.window = ""  # names the time that this run has read
        self.anonymous_hits: Counter[str] = Counter()  # in that time, by rule
        self.anonymous_requests: Counter[str] = Counter()  # likewise
        self.customer_hits: Counter[tuple[str, int]] = Counter()  # in that time, by rule and hour

    def run(self) -> None:
        if time.time() < self.state.mark("not_before"):
            raise Failure(f"Lago has asked for a pause until {iso(self.state.mark('not_before'))}")
        try:
            with self.state.db:
                self.bill()
        except PassingFailure as failure:
            if failure.pause > 0:
                self.state.commit_mark("not_before", int(time.time() + min(failure.pause, HOUR)))
            raise
        finally:
            self.statement.show()

    def bill(self) -> None:
        if self.options.after:
            self.take_over(*map(json.load, self.options.after))
        else:
            self.start = self.options.since
        self.read()
        self.report_anonymous_hits()
        if self.was_interrupted:
            self.recover_posted()
        exact, held = self.unsent(Tally), self.unsent(HeldTally)
        for key in sorted({*self.options.bill_held, *self.options.write_off_key} - {tally.key for tally in [*exact, *held]}):
            self.statement.complain(f"nothing is open for {json.dumps(key)}: give the key as this job prints it")
        released = [tally for tally in held if self.is_released(tally)]
        try:
            if exact or released:
                self.send(self.route([*exact, *released]))
            for tally in held:
                if self.was_interrupted:
                    self.recover(tally)
        finally:
            self.hold([tally for tally in held if tally.unsent and not self.is_released(tally)])
            self.state.db.commit()
        self.state.drop_settled()
        self.state.commit_mark("is_confirmed", True)

    def is_released(self, tally: HeldTally) -> bool:
        """Reports whether the operator has decided to bill held hits."""
        is_denied_charge = tally.reasons in (HELD_CAUSES["charge_denied"], "charge_denied")  # the job of 0.10.0 stores the second
        return tally.key in self.options.bill_held or (is_denied_charge and tally.rule in self.options.bill_denied)

    def recover_posted(self) -> None:
        """Asks for the last run's events whose hits have been refunded since. Their tallies look settled."""
        kinds: list[type[Tally]] = [Tally, HeldTally]
        for kind in kinds:
            for tally in self.state.tallies(kind, "due = sent + written_off"):
                if self.state.is_posted(tally.next_id()):
                    self.recover(tally)

    def unsent[T: Tally](self, kind: type[T]) -> list[T]:
        return [tally for tally in self.state.tallies(kind, "due != sent + written_off") if tally.rule not in self.options.skip]

    def take_over(self, current: Json, last: Json) -> None:
        """Starts each account where a job that sends whole billing periods has stopped."""
        if (current.get("billing"), last.get("billing")) != ("current", "last") or not last["complete"]:
            raise Failure("--after takes a report of --billing current, and then a complete one of --billing last")
        self.start = hour_of(seconds(current["to"]))
        for account, _, period in rows_of(current):
            begins = seconds(period["from"])
            self.starts[account] = min(begins, self.starts.get(account, begins))
        for account, _, period in rows_of(last):
            billed_until = seconds(period["to"])
            begins = self.starts.get(account, billed_until)
            if begins < billed_until and not self.state.mark("read_from"):
                self.statement.complain(f"check by hand: {account} has two periods from {iso(begins)} to {iso(billed_until)}")
            self.starts[account] = max(begins, billed_until)

    def read(self) -> None:
        now = int(time.time())
        starts = {self.start, *self.starts.values()}
        since = self.state.mark("read_from") or hour_of(min(starts))
        if since < now - RETENTION:
            since = hour_of(now - RETENTION) + DAY
            self.statement.complain(f"not read: usage before {iso(since)} is too old; export what Lago lacks with stint usage")
        self.window = f"since {iso(since)}"
        self.catch_up(max(self.state.mark("held_from"), hour_of(min(starts)), hour_of(now - RETENTION) + DAY), since)
        ranges = [(day, day + DAY) for day in range(since, now, DAY)]
        ranges += [(start, hour_of(start) + HOUR) for start in starts if start % HOUR and since < start < now]
        gaps: dict[str, Json] = {}
        for begins, ends in ranges:
            report = read_hours(begins, ends if ends < now - 60 else None)  # the node's clock may be behind
            for gap in report.get("gaps") or []:
                # An ID is SUBJECT@FROM-TO. A gap without a known start begins with each report, and the first covers the rest.
                gaps.setdefault(re.sub(r"@\d+-", "@", gap["id"]), gap)
            self.note_report(report)
            self.note_anonymous_hits(report)
            self.statement.show_progress(f"read the usage from {iso(begins)}")
        for gap in gaps.values():
            advice = "if it is gone for good" if gap.get("may_close") else "to bill without it"
            subject = json.dumps(gap.get("key") or gap.get("node") or "some customers")
            self.statement.complain(f"incomplete: {subject}: {gap['reason']}; {advice}: stint usage accept {gap['id']}")
        if not gaps:  # otherwise the runs may only be out of reach
            self.report_forgotten_runs()
        open_from = min([now - LOOK_BACK, *(seconds(gap["from"]) for gap in gaps.values())])
        for mark in "held_from", "read_from":  # the job of 0.8.0 advances only the second
            self.state.commit_mark(mark, max(since, hour_of(open_from)))

    def report_forgotten_runs(self) -> None:
        runs = [run for run in self.forgotten if self.state.set_forgotten(run)]
        if runs:
            nodes = ", ".join(sorted({json.dumps(run.node) for run in runs}))
            begins, ends = iso(min(run.begins for run in runs)), iso(max(run.ends for run in runs))
            text = f"Stint has lost the usage of {nodes} since {begins}, as after a lost disk or a restore"
            self.statement.complain(f"check by hand: {text}; what was used until {ends} stays invoiced")

    def catch_up(self, since: int, until: int) -> None:
        """Holds the assumed costs of the hours that only the job of 0.8.0 has read. It has left them out."""
        for begins in range(since, until, DAY):
            ends = min(begins + DAY, until)
            report = usage_since(begins, "--per=hour", f"--until={iso(ends)}")
            for account, row, period in rows_of(report):
                hour = seconds(period["from"])
                is_own_hour = hour >= self.starts.get(account, self.start) and seconds(period["to"]) == hour + HOUR
                if is_own_hour and row.get("assumed") and row["rule"] not in self.options.skip:
                    self.hold_left_out(row, Tally(account, hour, "", used_at=hour + HOUR - 1))
            self.state.commit_mark("held_from", ends)
            self.statement.show_progress(f"looked for assumed costs from {iso(begins)}")

    def hold_left_out(self, row: Json, blank: Tally) -> None:
        """Restores the tallies that the state has dropped. If Lago lacks their exact hits, those were written off."""
        self.was_interrupted = True
        for subscription, part in parts_of(row):
            tally = self.state.find(Tally, dataclasses.replace(blank, subscription=subscription))
            if subscription != FREE and not tally.due:
                self.add_events_in_lago(tally)
                tally.due = max(part["hits"] - part.get("estimated_hits", 0), tally.sent)
                self.state.write_off(tally)
        self.note_row(row, blank)

    def note_report(self, report: Json) -> None:
        forgotten = self.state.forgotten_runs(report)
        self.forgotten += forgotten
        self.history_begins = seconds(report["begins"]) if "begins" in report else self.history_begins
        accepted = [{**gap, "may_close": False} for gap in report.get("accepted_gaps") or []]
        gaps = [gap for gap in (report.get("gaps") or []) + accepted if gap.get("node")]
        for account, row, period in rows_of(report):
            begins, ends = seconds(period["from"]), seconds(period["to"])
            if begins != max(hour_of(begins), self.starts.get(account, self.start)):
                continue
            if row["rule"] in self.options.skip:
                self.statement.add("skipped", row["hits"], f"hits under {row['rule']} {self.window}")
                continue
            if row.get("hits_error"):
                self.inexact.add((account, begins))
            if begins not in self.losses:
                losses = [*forgotten, *(loss_since(begins, gap) for gap in gaps)]
                self.losses[begins] = [loss for loss in losses if loss.begins <= ends and begins <= loss.ends]
            self.note_row(row, Tally(account, begins, "", used_at=max(begins, ends - 1)))

    def note_row(self, row: Json, blank: Tally) -> None:
        """Divides a row into exact and held hits. blank has its account and its times."""
        if row["hits"]:
            self.customer_hits[row["rule"], blank.hour] += row["hits"]
        reasons = []
        for assumed in row.get("assumed", []):
            if assumed["estimated_hits"]:
                reasons.append(explain(assumed))
            else:
                text = f"requests of {blank.describe()} {self.window}: {explain(assumed)}"
                self.statement.add("not counted in full", assumed["requests"], text)
        splits = splits_of(row)
        self.note_free(sum(splits.get(FREE, Split()).amounts), row["rule"])
        for subscription in {*splits, *self.state.subscriptions(blank)} - {FREE}:
            own = dataclasses.replace(blank, subscription=subscription)
            self.update(own, self.add_lost(own, splits.get(subscription, Split())), reasons)

    def add_lost(self, blank: Tally, read: Split) -> Split:
        """Returns what was read, with the hits that an earlier run has read and Stint has lost since."""
        reading, losses = self.state.reading(blank), self.losses.get(blank.hour, [])
        before = dataclasses.replace(reading)
        if losses and not reading.until and any(self.state.subscriptions(blank)):  # the job of an earlier release has read it
            reading.is_inherited = True
        away = {loss.node for loss in losses if loss.may_close}
        checkpoint = self.state.checkpoint(blank)
        if checkpoint and checkpoint.provisional_until != reading.until:  # the job of 0.10.0 has billed by a later reading
            self.state.drop_checkpoint(blank)
            checkpoint = None
        if away:
            checkpoint = checkpoint or Checkpoint(reading)
            checkpoint.provisional_until = blank.used_at + 1
            self.state.put_checkpoint(blank, dataclasses.replace(checkpoint, away=sorted({*checkpoint.away, *away})))
        elif checkpoint:
            reading = self.reading_after_gap(blank, checkpoint, reading)
        names = sorted(loss.name for loss in losses)
        is_hit = any(loss.name not in reading.losses and loss.begins < reading.until for loss in losses)
        if is_hit or (any(reading.lost) and names != reading.losses):
            self.measure_loss(blank, read, reading, is_hit)
        reading.until, reading.losses = blank.used_at + 1, names
        reading.had = [hits + lost for hits, lost in zip(read.amounts, reading.lost)]
        if reading != before:
            self.state.put_reading(blank, reading)
        if not away:
            text = f"hits under {blank.rule} {self.window} that Stint has lost since they were read"
            self.statement.add("kept", sum(reading.lost), text)
        return Split(*reading.had)

    def reading_after_gap(self, blank: Tally, checkpoint: Checkpoint, provisional: Reading) -> Reading:
        """Returns the reading to go on with, once no gap of its hour may close any more.

        Say that 105 hits were read, and 40 are refunded in a region that then restarts. A run in that time keeps all 105.
        Compared with its reading, 40 would be lost for good. Compared with the checkpoint, they are a refund.
        """
        self.state.drop_checkpoint(blank)
        earlier = checkpoint.reading
        lasting = [loss for loss in self.losses.get(blank.hour, []) if loss.name not in earlier.losses]
        # Only the provisional reading has what the other nodes have counted meanwhile.
        if all(checkpoint.was_away(loss.node) for loss in lasting):
            has_minutes = time.time() - earlier.until < MINUTE_RETENTION or not earlier.until
            if not lasting or has_minutes:
                return earlier
        if checkpoint.has_doubt:
            self.name_doubt(blank)
        return provisional

    def measure_loss(self, blank: Tally, read: Split, reading: Reading, is_hit: bool) -> None:
        """Sets reading.lost, by reading the same time again. A later refund is dated later, so it is no part of that.

        Say that a run at 10:05:20 has read 600 hits, and Stint now has 200 until 10:06 and 50 since. Then 400 are lost,
        and 650 are due. But if 30 of the 200 are from the minute 10:05, they may be new, so the customer is named.
        """
        minute, now = reading.until // MINUTE * MINUTE, blank.used_at + 1
        cut = min((reading.until + READ_TIME) // MINUTE * MINUTE + MINUTE, hour_of(blank.hour) + HOUR)
        remaining = self.reread(blank, blank.hour, cut) if cut < now else read
        before_minute = self.reread(blank, blank.hour, minute) if minute < cut else remaining
        if remaining is None or before_minute is None:  # the minutes have expired
            remaining, before_minute = read, Split()
        reading.lost = [max(had - hits, 0) for had, hits in zip(reading.had, remaining.amounts)]
        has_grown = is_hit and any(hits > had for had, hits in zip(reading.had, remaining.amounts))  # a refund may be lost
        if has_grown or (remaining != before_minute and (is_hit or any(reading.lost))):
            self.name_doubt(blank)

    def reread(self, blank: Tally, begins: int, ends: int) -> Split | None:
        """Returns the hits of a part of an hour, or None if Stint can no longer divide it so."""
        if begins >= ends:
            return Split()
        if (begins, ends) not in self.rereads:
            report = usage_since(begins, f"--until={iso(ends)}")
            self.rereads[begins, ends] = None if report.get("inexact") else {account: row for account, row, _ in rows_of(report)}
        rows = self.rereads[begins, ends]
        if rows is None:
            return None
        return splits_of(rows[blank.account]).get(blank.subscription, Split()) if blank.account in rows else Split()

    def name_doubt(self, tally: Tally) -> None:
        if checkpoint := self.state.checkpoint(tally):
            self.state.put_checkpoint(tally, dataclasses.replace(checkpoint, has_doubt=True))
            return
        text = f"Stint may have lost usage of {tally.describe()} in the hour from {iso(tally.hour)}"
        self.statement.complain(f"check by hand: {text}; nothing is taken back, but new hits may have passed for the lost ones")

    def note_free(self, hits: int, rule: str) -> None:
        self.statement.add("free", hits, f"hits under {rule} {self.window} have the subscription {FREE}")

    def update(self, blank: Tally, split: Split, reasons: list[str]) -> None:
        """Sets what is due in both tallies of the account, hour and subscription of blank."""
        tally, held = self.state.find(Tally, blank), self.state.find(HeldTally, blank)
        if split.estimated and self.was_interrupted:
            self.ask_lago(tally)
            self.ask_lago(held)
        before = self.state.split(blank)
        if before and before.due == tally.due:
            split.keep_decisions(before, held)
        else:  # the state was lost, or the job of 0.8.0 has written it
            split.infer_decisions(tally, held)
        if self.options.bill_estimates:
            split.released_unreported = split.unreported - split.closed_unreported
        if split != before:
            self.state.put_split(blank, split)
        held.reasons = "\n".join([*reasons, UNREPORTED] if split.open_unreported else reasons)
        if moved := part_of(held.unsent, split.released - (before.released if before else 0)):
            held.due -= moved  # set_due could take it for a loss
            self.state.put(held)
        self.set_due(tally, split.due, blank.used_at)
        self.set_due(held, split.estimated - split.released, blank.used_at)
        self.keep_inherited(tally, held)

    def set_due(self, tally: Tally, due: int, used_at: int) -> None:
        is_loss = (tally.account, tally.hour) in self.inexact and 0 <= due < tally.due  # and no refund
        if due != tally.due and not is_loss:
            tally.due, tally.used_at = due, used_at
            if not due:  # hits that are gone need no write-off
                tally.written_off = 0
            self.state.put(tally)

    def note_anonymous_hits(self, report: Json) -> None:
        for period in report["periods"]:
            begins = seconds(period["from"])
            if begins != max(hour_of(begins), self.start):
                continue
            addresses = [row for row in period["entries"] if ADDRESS.fullmatch(row["key"])]
            for row in addresses + (period.get("unlisted") or []):  # an unlisted customer has a gap too
                if row["rule"] in self.options.skip:
                    self.statement.add("skipped", row["hits"], f"hits under {row['rule']} {self.window}")
                elif row["hits"]:
                    self.anonymous_hits[row["rule"]] += row["hits"]
                    self.anonymous_requests[row["rule"]] += row["allowed"]

    def report_anonymous_hits(self) -> None:
        """Fails if no hit has a customer under a rule that Lago prices. Other rules may be meant for addresses.

        If customers are no longer recognized, their usual traffic is anonymous. A quiet night has much less, and so
        has a smoke test before the first customer.
        """
        for (rule, hour), hits in self.customer_hits.items():
            self.state.put_customer_hits(rule, hour, hits)
        suspects = {rule for rule in self.anonymous_hits if self.is_usual_traffic(rule)}
        suspects -= {rule for rule, _ in self.customer_hits}
        if suspects:
            suspects &= self.lago.sums_of_hits().keys()
        for rule, hits in self.anonymous_hits.items():
            text = f"hits under {rule} {self.window} have only an IP address"
            if rule in suspects:
                text += ", and that is all of them; check where the policy reads the customer"
            self.statement.add("no customer", hits, text, is_problem=rule in suspects)

    def is_usual_traffic(self, rule: str) -> bool:
        """Reports whether a rule's anonymous hits may be all that its customers spend."""
        if peak := self.state.peak(rule):
            return 2 * self.anonymous_hits[rule] >= peak
        return self.anonymous_requests[rule] > SMOKE_TEST

    def hold(self, tallies: list[HeldTally]) -> None:
        """Names the held hits of each customer. Only an unreported cost happens in a correct setup too."""
        groups: defaultdict[tuple[str, str], list[HeldTally]] = defaultdict(list)
        for tally in tallies:
            groups[tally.account, tally.subscription].append(tally)
        for group in groups.values():
            is_settled = sum(tally.unsent for tally in group) == 0  # as by a job that has ended in a later hour
            for tally in group:
                reasons = tally.reasons.splitlines() or [UNREPORTED]
                if is_settled:
                    self.state.write_off(tally)
                else:
                    self.keep_or_write_off(tally, "held back", "; and ".join(reasons), is_problem=reasons != [UNREPORTED])

    def keep_or_write_off(self, tally: Tally, heading: str, why: str, is_problem: bool) -> None:
        text = f"hits of {tally.describe()}: {why}"
        if self.options.write_off or tally.key in self.options.write_off_key:
            hits = tally.unsent
            if isinstance(tally, HeldTally):
                with_retries(lambda: self.post_write_off(tally))
            else:
                self.state.write_off(tally)
            self.statement.add("written off", hits, text)
        else:
            self.statement.add(heading, tally.unsent, text, is_problem)

    def post_write_off(self, tally: Tally) -> None:
        """Notes it in an event of no hits. Otherwise --bill-estimates would invoice them after a loss of the state."""
        self.recover(tally)
        if not tally.unsent:
            return
        self.statement.show_progress(f"writing off hits of {tally.describe()}")
        properties = {"hits": 0, "written_off": tally.unsent}
        self.post_events([tally.next_event(tally.subscription or FREE, tally.used_at, properties)])
        tally.add_event(0)
        self.state.write_off(tally)
        self.state.db.commit()

    def late_subscriptions(self, tallies: list[Tally]) -> dict[str, str]:
        """Returns the subscription that each account has got after its hits without one."""
        hours = [tally.hour for tally in tallies if not tally.subscription]
        if not hours:
            return {}
        found = {}
        for account, row, _ in rows_of(usage_since(min(hours) // DAY * DAY)):
            booked = [subscription for subscription, _ in parts_of(row)]
            later = booked[booked.index("") + 1:] if "" in booked else booked
            found[account] = later[0] if later else row.get("current_columns", {}).get("subscription", "")
        return found

    def route(self, tallies: list[Tally]) -> Iterator[tuple[Tally, Json]]:
        """Yields each tally with the subscription that will invoice it. Lago would accept the others too, and drop them."""
        active, metrics, plans = self.lago.active_subscriptions(), self.lago.sums_of_hits(), Plans(self.lago)
        late = self.late_subscriptions(tallies)
        for tally in tallies:
            name = tally.subscription or late.get(tally.account, "")
            subscription = active.get(name) or self.successor(tally, name, active)
            # Lago recognizes a repeated ID only within one subscription.
            if self.was_interrupted or (subscription and subscription["external_id"] != tally.subscription):
                self.recover(tally)
            if name == FREE:
                self.note_free(tally.unsent, tally.rule)
                self.state.write_off(tally)
            if not tally.unsent:
                continue
            if tally.rule not in metrics:
                why = f"Lago has no metric of that code that sums hits; add one, or pass --skip {tally.rule}"
            elif metrics[tally.rule].get("recurring"):
                why = "its metric is recurring, so Lago would invoice the hits again in every period; use a metered one"
            elif not name:
                why = "it had no subscription; add one to its row in the table of customers"
                if "=sha256:" in tally.key:
                    why += ", which may apply only after its next request"
            elif not subscription:
                why = f"the subscription {json.dumps(name)} is not active in Lago"
            elif not subscription.get("current_billing_period_started_at"):
                why = f"Lago gives no billing period for the subscription {json.dumps(subscription['external_id'])}"
            elif not plans.has_charge(subscription, tally.rule):
                why = f"the plan {json.dumps(subscription['plan_code'])} has no charge for that metric; add one, even if free"
                why += ", and cascade it to subscriptions with overrides"
            else:
                yield tally, subscription
                continue
            self.keep_or_write_off(tally, "not billed", why, is_problem=True)
            self.state.db.commit()

    def successor(self, tally: Tally, name: str, active: dict[str, Json]) -> Json | None:
        """Returns the subscription that has replaced a terminated one, both in Stint's table and for Lago's customer."""
        if name in ("", FREE):
            return None
        for later in self.state.tallies(Tally, "account = ? AND hour >= ?", tally.account, tally.hour):
            found = active.get(later.subscription)
            if found and found["external_customer_id"] == self.lago.customer_of_terminated(name):
                return found
        return None

    def recover(self, tally: Tally) -> None:
        """Adds the events that Lago has, and the state lacks, to a tally whose `due` is set."""
        self.ask_lago(tally)
        self.keep_inherited(tally)

    def ask_lago(self, tally: Tally) -> None:
        if self.state.is_unused(tally.next_id()):
            return
        self.statement.show_progress(f"asking Lago for the events of {tally.describe()}")
        if self.add_events_in_lago(tally):
            self.state.put_reading(tally, dataclasses.replace(self.state.reading(tally), is_inherited=True))
        if (tally.account, tally.hour) in self.inexact and tally.due >= 0:
            tally.due = max(tally.due, tally.closed)
        self.state.put(tally)
        self.state.set_unused(tally.next_id(), True)
        self.state.db.commit()

    def keep_inherited(self, *tallies: Tally) -> None:
        """Takes nothing back from events that no reading accounts for, because a refund and a loss then look alike."""
        reading = self.state.reading(tallies[0])
        if not reading.is_inherited:
            return
        if checkpoint := self.state.checkpoint(tallies[0]):  # so that it is judged again after the gap
            checkpoint.reading.is_inherited = True
            self.state.put_checkpoint(tallies[0], checkpoint)
        is_doubtful = tallies[0].place in self.sent_in_loss
        for tally in tallies:
            if tally.closed > max(tally.due, 0):
                kind = -1 if isinstance(tally, HeldTally) else 0  # assumed or exact
                reading.lost[kind] -= tally.unsent
                reading.had[kind] -= tally.unsent
                tally.due, is_doubtful = tally.closed, True
                self.state.put(tally)
        if is_doubtful:
            self.name_doubt(tallies[0])
        reading.is_inherited = False
        self.state.put_reading(tallies[0], reading)

    def add_events_in_lago(self, tally: Tally) -> bool:
        """Reports whether one of them was sent with another state."""
        is_inherited = False
        while found := self.lago.get(f"events/{tally.next_id()}", may_lack=True):
            properties = found["event"]["properties"]
            at = seconds(found["event"]["timestamp"])
            if at < self.history_begins or not self.state.has_posted(tally.next_id(), int(properties["hits"])):
                is_inherited = True
                if at < self.history_begins or any(loss.begins <= at <= loss.ends for loss in self.losses.get(tally.hour, [])):
                    self.sent_in_loss.add(tally.place)
            tally.add_event(int(properties["hits"]))
            tally.written_off += int(properties.get("written_off", 0))
        return is_inherited

    def send(self, routed: Iterator[tuple[Tally, Json]]) -> None:
        sent: Counter[tuple[str, str]] = Counter()
        while batch := list(itertools.islice(routed, BATCH)):
            before = [dataclasses.replace(tally) for tally, _ in batch]
            self.deliver(batch)
            for (tally, subscription), earlier in zip(batch, before):
                sent[subscription["lago_id"], tally.describe()] += tally.sent - earlier.sent
                self.statement.sent_hits += tally.sent - earlier.sent
                self.statement.sent_events += tally.events - earlier.events
                self.statement.add("waiting", tally.unsent, f"hits of {tally.describe()}: Lago is about to downgrade its plan")
            self.statement.show_progress(f"sent {self.statement.sent_events} events")
        still_active = {found["lago_id"] for found in self.lago.active_subscriptions().values()} if sent else set()
        for (lago_id, text), hits in sent.items():
            if lago_id not in still_active:
                self.statement.add("check by hand", hits, f"hits of {text} were sent while its subscription ended", True)

    def deliver(self, batch: list[tuple[Tally, Json]]) -> None:
        may_have_arrived = False

        def attempt() -> None:
            nonlocal may_have_arrived
            if may_have_arrived:
                for tally, _ in batch:
                    self.recover(tally)
            try:
                self.post(batch)
            except PassingFailure as failure:
                may_have_arrived = not isinstance(failure, RateLimited)
                raise

        with_retries(attempt)

    def post(self, batch: list[tuple[Tally, Json]]) -> None:
        """Dates the events anew for each attempt, because Lago may have made an invoice since the last."""
        posted, events = [], []
        for tally, subscription in batch:
            timestamp = invoiced_time(tally.used_at, subscription, time.time())
            if timestamp is None or not tally.unsent:
                continue
            posted.append(tally)
            events.append(tally.next_event(subscription["external_id"], timestamp, {"hits": tally.unsent}))
        if not events:
            return
        self.post_events(events)
        for tally in posted:
            tally.add_event(tally.unsent)
            self.state.put(tally)
            self.state.set_unused(tally.next_id(), True)
        self.state.db.commit()

    def post_events(self, events: list[Json]) -> None:
        for event in events:
            self.state.set_unused(event["transaction_id"], False)
            self.state.put_posted(event)
        self.state.commit_mark("is_confirmed", False)
        self.lago.call("events/batch", {"events": events})


def main() -> int:
    parser = argparse.ArgumentParser(description="Sends Stint's usage to the Lago at $LAGO_URL, with $LAGO_API_KEY.")
    start = parser.add_mutually_exclusive_group(required=True)
    start.add_argument("--since", type=seconds, metavar="TIME", help="bill from this date or minute in UTC, such as 2027-03-01")
    start.add_argument("--after", nargs=2, type=open, metavar=("CURRENT", "LAST"), help="take over from the job of 0.7.0")
    parser.add_argument("--state", default="lago.db", metavar="FILE", help="what has been sent (default: %(default)s)")
    parser.add_argument("--skip", action="append", default=[], metavar="RULE", help="a rule without a price; can be repeated")
    parser.add_argument("--bill-estimates", action="store_true", help="also bill hits whose cost no response has reported")
    parser.add_argument("--bill-denied", action="append", default=[], metavar="RULE",
                        help="a rule whose costs Envoy sends after the response: bill its denied charges too; can be repeated")
    parser.add_argument("--bill-held", action="append", default=[], metavar="KEY",
                        help="bill the hits that are held back for a customer, at their assumed amount; can be repeated")
    parser.add_argument("--write-off-key", action="append", default=[], metavar="KEY",
                        help="give up a customer's hits that are held back or cannot be billed; can be repeated")
    parser.add_argument("--write-off", action="store_true", help="do that for all customers")
    url, key = os.environ.get("LAGO_URL"), os.environ.get("LAGO_API_KEY")
    os.umask(0o077)  # the state has the customers' keys
    try:
        options = parser.parse_args()
        if not url or not key:
            parser.error("set LAGO_URL and LAGO_API_KEY")
        with open(options.state + ".lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # a run by hand waits for that of cron
            job = Job(options, State(options.state), Lago(url, key))
            job.run()
    except (Failure, OSError, ValueError, sqlite3.Error) as error:
        print(f"lago.py: {error}", file=sys.stderr)
        return 1
    return int(job.statement.has_problems)


if __name__ == "__main__":
    sys.exit(main())
