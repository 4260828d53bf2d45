// The history of policy pushes: its table, its marks in the graphs, the warning after a bad one, and the rollback.
"use strict";

// A push is suspect for this long, if the denied share of the requests has grown by MIN_DENIAL_JUMP.
const SUSPECT_FOR = 6 * HOUR;
const MIN_DENIAL_JUMP = 0.1;
const MIN_DENIALS_PER_SECOND = 0.5;

let pushes = []; // the active one first

const pushName = push => push ? `push ${push}` : "the nodes’ own files";
const isRollback = entry => entry.restores !== undefined;

const pushesTable = new Table("pushes", [
  { label: "Push", cell: entry => `${entry.push || "–"}${entry === pushes[0] ? " (active)" : ""}` },
  { label: "", cell: restoreCell },
  { label: "Files", cell: filesCell },
  { label: "Since", cell: entry => entry.since_ms ? formatTime(entry.since_ms) : "" },
  { label: "Author", cell: entry => entry.author ?? "" },
  { label: "Reason", cell: entry => entry.reason ?? "" },
], { rowID: entry => entry.since_ms ?? 0 });

function filesCell(entry) {
  const files = entry.push ? formatNames(entry.files) : "own files";
  return files + (isRollback(entry) ? ` (rollback to ${pushName(entry.restores)})` : "");
}

function restoreCell(entry) {
  if (!entry.push) return "";
  if (entry.dropped) return span("soft", "not kept");
  return entry === pushes[0] ? rollbackButton("Roll back") : rollbackButton("Restore", entry.push);
}

function rollbackButton(label, to) {
  const request = { to, if_since_ms: pushes[0].since_ms };
  return el("button", { onclick: () => rollBack(request) }, label);
}

async function loadPushes() {
  ({ pushes } = await get("/v1/policies/history").catch(() => ({ pushes }))); // the rest of the page works without it
}

function drawPushes() {
  $("pushes-box").hidden = pushes.length === 0;
  pushesTable.show(pushes, "");
}

function pushMarks() {
  return pushes.filter(entry => entry.since_ms).map(entry => {
    const name = entry.push ? `push ${entry.push}` : "own files";
    return { time: entry.since_ms, label: isRollback(entry) ? "rollback" : name };
  });
}

function pushWarnings({ now, requests }) {
  const [active] = pushes;
  if (active?.denied_before === undefined || now - active.since_ms > SUSPECT_FOR) return [];
  // The current rates cover up to two slices, so after a rollback they still have the bad push's denials.
  if (isRollback(active) && now - active.since_ms < 3 * SLICE) return [];
  const denied = requests.denied_per_s / requestRate(requests);
  if (requests.denied_per_s < MIN_DENIALS_PER_SECOND || denied < active.denied_before + MIN_DENIAL_JUMP) return [];
  const who = [active.author, active.reason].filter(Boolean).join(": ");
  const text = `Denials have risen from ${formatPercent(active.denied_before)} to ${formatPercent(denied)} of the requests ` +
    `since ${pushName(active.push)} became active at ${formatTime(active.since_ms)}${who ? ` (${who})` : ""}. `;
  return [el("p", { dataset: { id: "push" } }, text, rollbackButton("Roll back"))];
}

async function rollBack(request) {
  try {
    announce("Checking the rollback on all nodes…");
    const preview = await send("POST", "/v1/policies/rollback", { ...request, dry_run: true });
    dismissUndo();
    const confirmation = {
      question: `Roll back to ${pushName(preview.restores)}?`,
      consequence: `This changes the policies of all nodes.${changesOf(preview)}${caveatsOf(preview)}`,
      action: "Roll back",
    };
    if (!await confirmed(confirmation)) return;
    announce("Rolling back…");
    const result = await send("POST", "/v1/policies/rollback", { ...request, reason: "rollback from the dashboard" });
    if (result.newer) throw new Error(`another operator changed the policies at the same time. Now active: ${result.newer}`);
    announce(`Rolled back to ${pushName(result.restores)}.${missedOf(result)}`);
  } catch (error) {
    announce(`Cannot roll back: ${error.message}`);
  }
  refresh();
}
