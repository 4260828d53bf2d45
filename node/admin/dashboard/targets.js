// What requests hit: the busiest routes, the statuses, and the most recent denials.
"use strict";

const MAX_TARGET_ROWS = 8;

let shownDenials = [];

const deniedColumn = {
  label: "Denied/s",
  className: "right",
  cell: row => span(row.denied_per_s ? "denied" : "soft", formatRate(row.denied_per_s)),
  sortBy: row => row.denied_per_s,
};
const requestsColumn = { label: "Requests/s", className: "right", cell: row => formatRate(requestRate(row)), sortBy: requestRate };

const routesTable = new Table("routes", [textColumn("Route", row => row.route, "text"), deniedColumn, requestsColumn],
  { rowID: row => row.route, sortedBy: "Requests/s" });

// A row's status is a number, or one of these texts.
const UNREPORTED = "Not reported";
const OTHER_STATUSES = "Others";

const statusesTable = new Table("statuses", [
  { ...textColumn("Status", row => String(row.status)), cell: statusCell },
  requestsColumn,
], { rowID: row => row.status, sortedBy: "Requests/s" });

function statusCell({ status }) {
  if (typeof status === "string") return span("soft", status);
  return span(status >= 400 ? "denied" : "", String(status));
}

// statusRows returns rows that add up to all requests, so that no status looks more common than it is.
function statusRows(statuses, unreported) {
  const last = unreported ? [{ ...unreported, status: UNREPORTED }] : [];
  const room = MAX_TARGET_ROWS - last.length;
  if (statuses.length <= room) return [...statuses, ...last];
  const others = { status: OTHER_STATUSES, allowed_per_s: 0, denied_per_s: 0 };
  for (const row of statuses.slice(room - 1)) {
    others.allowed_per_s += row.allowed_per_s;
    others.denied_per_s += row.denied_per_s;
  }
  return [...statuses.slice(0, room - 1), others, ...last];
}

const DENIAL_REASONS = {
  limit: denial => `over ${denial.limit}`,
  fair_share: denial => `above its fair share of ${denial.limit}`,
  pause: () => "paused",
  lockout: denial => `locked out by ${denial.limit}`,
  block: () => "blocked",
  failure_mode: () => "no node could decide",
  on_full: () => "no memory for a new counter",
};

const denialsTable = new Table("denials", [
  { label: "Caller", className: "key", cell: denial => keyLink(denial.tenant ?? denial.key) },
  { label: "Reason", className: "text", cell: denial => DENIAL_REASONS[denial.reason]?.(denial) ?? denial.reason },
  { label: "Rule", className: "optional", cell: ruleName },
  { label: "Route", className: "text", cell: denial => denial.route ?? "" },
  { label: "Time", className: "right", cell: denial => formatClock(denial.time_ms) },
], { rowID: denialID });

function denialID(denial) {
  return flowID(denial) + (denial.tenant ?? "");
}

function drawTargets({ targets }) {
  const { routes = [], statuses = [], status_unreported: unreported, denials = [] } = targets ?? {};
  routesTable.show(routes.slice(0, MAX_TARGET_ROWS), "No request with a path in the last 10 seconds.");
  statusesTable.show(statusRows(statuses, unreported), "No request in the last 10 seconds.");
  $("statuses-note").textContent = unreported ? "Gateways and direct checks report no responses. Middleware reports those that a rule needs." : "";

  // The nodes forget a denial after 10 seconds, so the page keeps it. Rows do not move under the pointer.
  if (!$("denials").matches(":hover") || shownDenials.length === 0) {
    const byID = Map.groupBy([...denials, ...shownDenials], denialID);
    shownDenials = [...byID.values()].map(([newest]) => newest).slice(0, MAX_TARGET_ROWS);
  }
  denialsTable.show(shownDenials, "None since this page was opened.");
}
