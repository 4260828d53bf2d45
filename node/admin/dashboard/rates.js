// The one source of every request rate on the page, so that all figures agree.
"use strict";

const sumOf = (rows, value) => rows.reduce((sum, row) => sum + value(row), 0);
const requestRate = flow => flow.allowed_per_s + flow.denied_per_s;
const flowID = flow => JSON.stringify([flow.key, ruleName(flow)]);

// currentRates returns the figures of /v1/live. In its field requests, a request counts once. If
// a node has answered only for /v1/top, it falls back to the averages of that route, which cover all
// nodes.
function currentRates(top, live) {
  const isComplete = live && (live.missing ?? []).every(name => top.missing?.includes(name));
  if (isComplete) return { ...live, now: live.now_ms, period: "the last 5 to 10 seconds" };

  const seconds = Math.max(top.seconds, 1);
  const average = row => ({ ...row, allowed_per_s: row.allowed / seconds, denied_per_s: row.denied / seconds });
  const keys = top.entries.map(average);
  const callers = [...Map.groupBy(top.entries, row => row.key)].map(([key, rules]) => (
    average({ key, allowed: countOnce(rules, "allowed"), denied: countOnce(rules, "denied"), blocked: rules[0].blocked })));
  const networks = (top.networks ?? []).map(network => average({ ...network, key: "ip=" + network.network }));
  return {
    now: Date.now(),
    period: `the last ${Math.round(seconds)} seconds`,
    keys,
    rules: keys,
    requests: { ...average(top.requests ?? { allowed: 0, denied: 0 }), callers, networks },
    senders: live?.senders ?? [],
    targets: live?.targets,
  };
}

// countOnce returns the allowed or denied requests of a key, from its entries in /v1/top.
function countOnce(rules, verdict) {
  return Math.max(sumOf(rules, row => row[verdict] - (row.repeats?.[verdict] ?? 0)), ...rules.map(row => row[verdict]));
}

// busiestRule returns the total of the rule that counts most, because several rules may count one
// request.
function busiestRule(rows, value) {
  return Math.max(0, ...[...Map.groupBy(rows, ruleName).values()].map(group => sumOf(group, value)));
}
