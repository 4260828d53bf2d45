// Sets overrides and blocks, and offers to undo the last one.
"use strict";

let undoOffer = null; // {text, undo}; undo is missing once there is nothing left to do

// setRecord sends an override or a block. It first reads the records that this replaces.
async function setRecord(kind, request) {
  const before = await get("/v1/explain", { key: request.key, usage: false }).catch(() => null);
  const result = await send("PUT", `/v1/${kind}s`, request);
  const records = result.records ?? [result.record];
  const keys = [...new Set(records.map(record => record.key))];
  const text = `${formatNames(keys)} ${kind === "block" ? "is blocked" : "has an override"}.`;
  // Without the earlier records, an undo could remove a block that someone else has set.
  undoOffer = { text, undo: before && (() => undoRecord(kind, records, before.operators ?? [])) };
  drawUndo();
  return result;
}

async function undoRecord(kind, records, before) {
  const keys = [...new Set(records.map(record => record.key))];
  undoOffer = { text: "Undoing…" };
  drawUndo();
  try {
    let caveats = "";
    for (const { key, policy, rule, stamp } of records) {
      const replaced = before.find(record => record.kind === kind && record.key === key && record.policy === policy && record.rule === rule);
      caveats += caveatsOf({ ...await restoreRecord(kind, { key, policy, rule, if_stamp: stamp }, replaced), note: "" });
      quickBlocks.delete(key);
    }
    undoOffer = { text: `The ${kind} of ${formatNames(keys)} is undone.${caveats}` };
    showResult("", "");
  } catch (error) {
    undoOffer = { text: `Cannot undo the ${kind} of ${formatNames(keys)}: ${error.message}`, undo: () => undoRecord(kind, records, before) };
  }
  drawUndo();
  refresh();
}

// The node refuses if the record no longer has the stamp in target: someone has changed it since.
function restoreRecord(kind, target, replaced) {
  const left = replaced?.expires_ms ? replaced.expires_ms - (snapshot?.rates.now ?? Date.now()) : 0;
  if (!replaced || (replaced.expires_ms && left <= 0)) return send("DELETE", `/v1/${kind}s`, target);
  const { limits, keep_others, reason, author } = replaced;
  return send("PUT", `/v1/${kind}s`, { ...target, limits, keep_others, reason, author, for_ms: left });
}

function dismissUndo() {
  undoOffer = null;
  drawUndo();
}

// drawUndo fills the page's bar and the panel's, because an open panel makes the page inert.
function drawUndo() {
  for (const bar of document.querySelectorAll(".undo")) {
    bar.hidden = !undoOffer;
    if (!undoOffer) continue;
    const undo = undoOffer.undo ? [el("button", { onclick: undoOffer.undo }, "Undo")] : [];
    render(bar, span("", undoOffer.text), ...undo, el("button", { className: "link", onclick: dismissUndo }, "Dismiss"));
  }
}
