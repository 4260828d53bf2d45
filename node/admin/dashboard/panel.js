// The panel of one key: its limits, its graph and its senders.
"use strict";

// Changes go to panelTarget, which is exactly what was clicked or typed. panelKey is the node's
// spelling of it, which has a secret hashed.
let panelTarget = "";
let panelKey = "";
let panelSenders = null; // null until they are loaded
let panelRequest = 0; // counts requests, so that a late response is dropped

// explained has what remains of the panel's limits, by flowID, so that the list shows the same.
const explained = new Map();
const keyGraph = new Graph("key-traffic");

// The node may know several limits that the direct checks of an idle key can have sent.
const isOnlyPossible = limit => limit.conditional && !limit.policy;

const limitsTable = new Table("limits", [
  { label: "Rule", cell: limit => ruleName(limit) + (limit.per ? " (counts messages)" : "") },
  { label: "Next request", cell: verdictCell },
  { label: "Remaining", className: "right", cell: limit => formatCount(limit.remaining ?? 0) },
  { label: "Spent", className: "right optional", cell: limit => formatCount(limit.spent ?? 0) },
  { label: "Limit", cell: limit => (limit.depends_on ? "at most " : "") + limit.limit + (isOnlyPossible(limit) ? " (if sent)" : "") },
], {});

function verdictCell(limit) {
  if (limit.allowed) return span("allowed", limit.depends_on ? `depends on ${limit.depends_on}` : "allowed");
  if (limit.shadow) return span("soft", "would be denied (shadow mode)");
  const reason = limit.cut_back ? `, above its fair share of ${formatCount(limit.share)}` : "";
  const denied = limit.new_value ? "new values denied" : "denied";
  const state = limit.paused ? "paused" : denied;
  return span("denied", `${limit.locked_out ? "locked out" : state} for another ${formatDuration(limit.retry_ms)}${reason}`);
}

function showResult(text, className) {
  $("result").textContent = text;
  $("result").className = className;
}

function setPanelKey(key) {
  panelKey = key;
  $("panel-key").textContent = key;
  history.replaceState(null, "", "#" + encodeURIComponent(key));
}

function showKeyGraph(isShown) {
  $("key-traffic").hidden = $("key-traffic-tools").hidden = !isShown;
}

function openPanel(key) {
  panelTarget = key;
  setPanelKey(key);
  showResult("", "");
  explained.clear();
  panelSenders = null;
  shownSenders = [];
  $("change").reset();
  $("change").rule.replaceChildren();
  offerScopes($("change").rule, [{}]);
  $("holder").textContent = $("panel-row").textContent = "";
  render($("reasons"));
  limitsTable.show([], "Loading…");
  sendersTable.show([], "Loading…");
  if (!$("panel").open) $("panel").showModal();
  showKeyGraph(true);
  keyGraph.select(key);
  refreshPanel();
}

async function refreshPanel() {
  if (!$("panel").open) return;
  const request = ++panelRequest;
  const query = { key: panelKey };
  const [explanation, live] = await Promise.allSettled([get("/v1/explain", query), get("/v1/live", query)]);
  if (request !== panelRequest || !$("panel").open) return;
  if (explanation.value) {
    drawExplanation(explanation.value);
  } else if (explanation.reason.status) {
    limitsTable.show([], explanation.reason.message);
  }
  if (live.value) {
    keyGraph.update({ ...live.value, now: live.value.now_ms });
    panelSenders = live.value.senders;
    // The requests of a credential or a tenant count under another key. Its senders show their rate.
    const isCountedElsewhere = panelSenders.length > 0 && panelSenders.every(sender => sender.key !== panelKey);
    showKeyGraph(!isCountedElsewhere || requestRate(live.value.requests) > 0);
  }
  const missing = live.value?.missing;
  const failure = live.reason && `Cannot load the traffic: ${live.reason.message}`;
  $("panel-gap").textContent = failure || (missing ? `The traffic of ${formatNames(missing)} is not included.` : "");
  const row = explanation.value?.row ?? panelSenders?.find(sender => sender.secret === panelKey)?.row;
  if (row) $("panel-row").textContent = `To revoke this key, remove it from ${row}.`;
  redraw();
}

function drawExplanation(explanation) {
  // A secret must not stay in the address bar. Any other write could undo a link that is being followed.
  if (explanation.caller && explanation.caller !== panelKey) setPanelKey(explanation.caller);
  const limits = explanation.limits ?? [];
  limitsTable.show(limits, "Nothing is spent under this key.");
  drawReasons(explanation);
  offerScopes($("change").rule, explanation.rules ?? []);
  const narrower = (explanation.narrower ?? []).map(r => ` Rule ${ruleName(r)} may deny it, and is not shown because it counts by ${r.key}.`);
  const records = (explanation.operators ?? []).map(r => (
    r.kind === "shadow" ? " Shadow mode is on." : ` ${r.key} ${r.kind === "block" ? "is blocked" : "has an override"}.`));
  const countedAs = explanation.key === panelKey ? "" : `Counted as ${explanation.key}, whose limits these are. `;
  $("holder").textContent = `${countedAs}Held by ${explanation.holder || "no node yet"}.${records.join("")}${narrower.join("")}`;
  explained.clear();
  for (const limit of limits) {
    const id = flowID({ ...limit, key: limit.key || explanation.key });
    explained.set(id, Math.min(limit.remaining ?? 0, explained.get(id) ?? Infinity));
  }
}

function drawReasons({ reasons = [], partly_blocked = [], hint }) {
  const line = (className, text) => el("p", { className }, text);
  render($("reasons"),
    ...firstLines(partly_blocked, block => `Some of its requests are denied: ${block.key} is blocked.`).map(text => line("denied", text)),
    ...reasons.map(reason => {
      const verdict = reason.applies ? "applies" : "does not apply";
      return line(reason.applies ? "" : "soft", `Rule ${ruleName(reason)} ${reason.conditional ? "may apply" : verdict}: ${reason.because}.`);
    }),
    ...hint ? [line("denied", `Note: ${hint}`)] : []);
}

// openLinkedKey follows a link such as #user=42.
function openLinkedKey() {
  let key = location.hash.slice(1);
  try {
    key = decodeURIComponent(key);
  } catch {
    // The link has an unescaped %, so it is taken as it is.
  }
  if (key) openPanel(key);
}

$("panel-close").onclick = () => $("panel").close();
$("panel").onclose = () => {
  if ($("panel").open) return; // another key was opened before the event arrived
  explained.clear();
  history.replaceState(null, "", location.pathname);
};
addEventListener("hashchange", openLinkedKey);
