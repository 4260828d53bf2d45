// The list of overrides and blocks, a page at a time.
"use strict";

const RECORDS_PER_PAGE = 100;

const pageCursors = []; // of the pages after the first, up to the one that is shown

function limitsOfRecord(record) {
  if (record.kind === "block") return record.isBeneath ? "blocked (afterward)" : "blocked";
  if (record.kind === "shadow") return "shadow mode";
  const replacesAll = !record.keep_others && !record.in_place_of && record.limits.some(limit => limit.includes("/"));
  const exempts = record.inherits && !record.yields_to_blocks && !record.policy && !record.rule;
  const limits = record.limits.map(limit => record.afterward?.includes(limit) ? `${limit} (afterward)` : limit);
  return limits.join(", ") + (replacesAll ? " (replaces all)" : "") + (exempts ? " (despite blocks)" : "");
}

function limitsCell(record) {
  const limits = span(record.kind === "block" ? "denied" : "", limitsOfRecord(record));
  if (record.unmatched) limits.append(el("div", { className: "denied" }, `Matches nothing: ${record.unmatched}.`));
  return limits;
}

// layersOf returns the changes on top of a record, from the top down, and then the record.
function layersOf(record) {
  const { kind, key, policy, rule, stamp, unmatched, on_top, between = [] } = record;
  if (!on_top) return [record];
  const higher = [on_top, ...between].map(layer => ({ kind, key, policy, rule, stamp, unmatched, ...layer, isOnTop: true }));
  return [...higher, { ...record, isBeneath: true }];
}

const recordsTable = new Table("records", [
  { ...textColumn("Key", record => record.key, "key"), cell: record => record.kind === "shadow" ? span("", "all callers") : keyLink(record.key) },
  {
    ...textColumn("Limits", limitsOfRecord),
    cell: limitsCell,
  },
  { label: "", cell: record => el("button", { onclick: () => removeRecord(record) }, "Remove") },
  textColumn("Rule", record => ruleName(record) ? scopeName(record) : "all"),
  {
    label: "Expires",
    cell: record => record.expires_ms ? formatTime(record.expires_ms) : "never",
    sortBy: record => record.expires_ms || Infinity,
    ascending: true,
  },
  textColumn("Author", record => record.author ?? ""),
  textColumn("Reason", record => record.reason ?? ""),
], { rowID: record => record.kind + flowID(record) + Boolean(record.isOnTop) });

const loadRecords = () => get("/v1/steering", { limit: RECORDS_PER_PAGE, after: pageCursors.at(-1) ?? "" });

function drawRecords(page) {
  recordsTable.show(page.records.flatMap(layersOf), "No overrides or blocks. Click a key above to add one.");
  $("pager").hidden = !page.next && pageCursors.length === 0;
  $("previous").disabled = pageCursors.length === 0;
  $("next").disabled = !page.next || page.next === pageCursors.at(-1);
  $("position").textContent = `Page ${pageCursors.length + 1}, ${page.total} in total. Each page is sorted on its own.`;
  $("previous").onclick = () => {
    pageCursors.pop();
    refresh();
  };
  $("next").onclick = () => {
    $("next").disabled = true;
    pageCursors.push(page.next);
    refresh();
  };
}

async function removeRecord({ kind, key, policy, rule, stamp, limits, isOnTop, isBeneath }) {
  const isShadow = kind === "shadow";
  const what = isShadow ? `shadow mode ${policy || rule ? "for " + scopeName({ policy, rule }) : "everywhere"}` : `the ${kind} of ${key}`;
  const question = `Remove ${what}?`;
  let consequence = "The usual limits apply again at once.";
  const isOneLayer = isOnTop || (isBeneath && kind === "override");
  if (isOnTop) consequence = `The ${kind} beneath it applies again at once.`;
  else if (isOneLayer) consequence = "The key's other overrides stay.";
  else if (isBeneath) consequence += " The temporary block on top of it ends too.";
  if (!await confirmed({ question, consequence, action: "Remove" })) return;
  let message;
  try {
    const request = isShadow ? { policy, rule } : { key, policy, rule, if_stamp: stamp, ...(isOneLayer && { on_top: true, limits }) };
    message = caveatsOf(await send("DELETE", `/v1/${kind}s`, request)).trim();
    quickBlocks.delete(key);
    if (undoOffer?.change?.records.some(record => record.stamp === stamp)) dismissUndo();
    if (isShadow) showShadowResult("", "");
  } catch (error) {
    message = `Cannot remove ${what}: ${error.message}`;
  }
  $("records-error").textContent = message;
  $("records-error").hidden = !message;
  if (message) reveal($("records-error"));
  refresh();
}
