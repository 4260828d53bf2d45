// Sets overrides and blocks, and offers to undo the last one.
"use strict";

// undoOffer has a text, and change unless there is nothing left to undo. A change has the kind, the
// request, its end, the records that it has set, and the records that were there before.
let undoOffer = null;

// setRecord sends an override or a block. A temporary one lies on top of what is there.
async function setRecord(kind, request) {
  const result = await send("PUT", `/v1/${kind}s`, request);
  const records = result.records ?? [result.record];
  const [key, ...others] = new Set(records.map(record => record.key));
  const also = others.length ? ` That includes ${formatNames(others)}.` : "";
  const text = `${key} ${kind === "block" ? "is blocked" : "has an override"}.${also}`;
  const expires_ms = request.for_ms && nodeTime() + request.for_ms;
  const change = { kind, request, records, expires_ms, before: result.effect?.earlier ?? [] };
  if (repeats(change, undoOffer?.change)) change.before = undoOffer.change.before;
  undoOffer = { text, change };
  drawUndo();
  return result;
}

// repeats reports whether a change has followed nothing but an identical one. Undo takes back both.
function repeats(change, last) {
  if (change.kind !== last?.kind || JSON.stringify(change.request) !== JSON.stringify(last.request)) return false;
  return change.before.length > 0 && change.before.every(replaced => last.records.some(record => record.stamp === replaced.stamp));
}

async function undoRecord(change) {
  const { kind, records, before } = change;
  const what = `${kind} of ${records[0].key}`;
  announce("Undoing…");
  try {
    let caveats = "";
    let remains = "";
    for (const { key, policy, rule, stamp } of records) {
      const earlier = before.find(record => record.key === key && record.policy === policy && record.rule === rule);
      const layers = earlier ? layersOf(earlier).filter(layer => !hasExpired(layer)) : [];
      const result = await restoreRecord(kind, { key, policy, rule, if_stamp: stamp }, layers);
      caveats ||= missedOf(result);
      if (layers.length) remains = ` The earlier ${kind} applies again.`;
      quickBlocks.delete(key);
    }
    undoOffer = { text: `The ${what} is undone.${remains}${caveats}` };
    showResult("", "");
  } catch (error) {
    undoOffer = { text: `Cannot undo the ${what}: ${error.message}`, change };
  }
  drawUndo();
  refresh();
}

const nodeTime = () => snapshot?.rates.now ?? Date.now();
const timeLeft = record => record.expires_ms ? record.expires_ms - nodeTime() : 0;

const hasExpired = record => Boolean(record.expires_ms) && timeLeft(record) <= 0;

// The fields that say which limits and rules an override changes.
const EXTENT = [
  "keep_others", "amends", "in_place_of", "replaced_window_ms", "inherits", "yields_to_blocks", "skips_narrow_rules", "for_rules", "not_for_rules",
];

// restoreRecord stores the layers again, from the lowest up. The node refuses if the record no longer has the stamp in
// target: someone has changed it since.
async function restoreRecord(kind, target, layers) {
  if (!layers.length) return send("DELETE", `/v1/${kind}s`, target);
  let result;
  for (const layer of layers.toReversed()) {
    const { limits, reason, author } = layer;
    const restores = Object.fromEntries(EXTENT.map(name => [name, layer[name]]));
    const position = result && { if_stamp: result.record.stamp, on_top: true };
    result = await send("PUT", `/v1/${kind}s`, { ...target, ...position, limits, restores, reason, author, for_ms: timeLeft(layer) });
  }
  return result;
}

function announce(text) {
  undoOffer = { text };
  drawUndo();
}

function dismissUndo() {
  undoOffer = null;
  drawUndo();
}

// drawUndo fills the page's bar and the panel's, because an open panel makes the page inert.
function drawUndo() {
  const change = undoOffer?.change;
  if (change && hasExpired(change)) {
    undoOffer = { text: `The ${change.kind} of ${change.records[0].key} has expired.` };
  }
  for (const bar of document.querySelectorAll(".undo")) {
    bar.hidden = !undoOffer;
    if (!undoOffer) continue;
    const undo = undoOffer.change ? [el("button", { onclick: () => undoRecord(change) }, "Undo")] : [];
    render(bar, span("", undoOffer.text), ...undo, el("button", { className: "link", onclick: dismissUndo }, "Dismiss"));
  }
}
