// The list of the busiest keys. The addresses of one network share a row.
"use strict";

const MAX_KEY_ROWS = 20;
const MIN_GROUP_SIZE = 3;
const ORDER_HELD_FOR = 10 * SECOND;

const expandedNetworks = new Set();
let shownKeys = [];
let keysUsedAt = 0;

const remainingShare = row => row.limit ? row.remaining / row.limit : Infinity;

// The nodes count would-be denials by the minute, so their share is applied to the current rate.
const wouldDenyRate = row => requestRate(row) * row.would_deny / Math.max(row.requests, row.would_deny);

const keysTable = new Table("top", [
  { ...textColumn("Key", row => row.key, "key"), cell: keyCell },
  {
    label: "Denied/s",
    className: "right",
    cell: row => span(row.denied_per_s ? "denied" : "soft", formatRate(row.denied_per_s)),
    sortBy: row => [row.denied_per_s, row.denied, row.would_deny, requestRate(row)],
  },
  { label: "Requests/s", className: "right", cell: row => formatRate(requestRate(row)), sortBy: requestRate },
  { label: "Last minute", className: "right optional", cell: row => formatCount(row.requests), sortBy: row => row.requests },
  { label: "Remaining", cell: remainingCell, sortBy: row => row.blocked ? -1 : remainingShare(row), ascending: true },
], { rowID: flowID, sortedBy: "Denied/s", onSort: reorderKeys });

const keyLink = (key, text = key) => el("button", { className: "link", title: key, onclick: () => openPanel(key) }, text);

function keyCell(row) {
  const since = row.since_ms ? `, ${row.would_deny ? "over its limit" : "denied"} since ${formatTime(row.since_ms)}` : "";
  const details = el("small", {}, ruleName(row) + since);
  if (row.members) {
    const expanded = expandedNetworks.has(flowID(row));
    const label = `${expanded ? "▾" : "▸"} ${plural(row.members.length, "address", "addresses")}`;
    details.prepend(el("button", { className: "link", ariaExpanded: expanded, onclick: () => toggleNetwork(row) }, label), ", ");
  }
  return el("div", { className: row.isMember ? "member" : "" }, keyLink(row.key), details);
}

function remainingCell(row) {
  if (row.blocked) return span("denied", "blocked");
  if (row.would_deny) return `shadow: would deny ${formatRate(wouldDenyRate(row))}/s`;
  if (!row.limit) return "?";
  const bar = el("span", { className: "bar" }, el("i", { style: `width: ${100 * remainingShare(row)}%` }));
  return el("span", {}, bar, `${formatCount(row.remaining)} of ${formatCount(row.limit)}${row.members ? " (lowest)" : ""}`);
}

// networkOf returns the /24 or /48 of a key that is a single address, as a key. Otherwise it returns "".
function networkOf(key) {
  const ipv4 = key.match(/^(?:ip|remote_address)=(\d+\.\d+\.\d+)\.\d+$/);
  if (ipv4) return `ip=${ipv4[1]}.0/24`;
  const ipv6 = key.match(/^(?:ip|remote_address)=([0-9a-f]*:[0-9a-f:]+)(?:\/(\d+))?$/);
  if (!ipv6 || ipv6[2] <= 48) return "";
  const [head, tail = ""] = ipv6[1].split("::").map(part => part.split(":").filter(Boolean));
  const groups = [...head, ...Array(Math.max(8 - head.length - tail.length, 0)).fill("0"), ...tail].slice(0, 3);
  while (groups.at(-1) === "0") groups.pop();
  return `ip=${groups.join(":")}::/48`;
}

// keyRows joins the last minute's counts with the current rates.
function keyRows({ top, rates }) {
  const idle = { allowed: 0, denied: 0, would_deny: 0, allowed_per_s: 0, denied_per_s: 0 };
  const rows = new Map();
  for (const row of [...top.entries, ...rates.keys]) rows.set(flowID(row), { ...idle, ...rows.get(flowID(row)), ...row });
  return [...rows].map(([id, row]) => (
    { ...row, requests: row.allowed + row.denied, remaining: explained.get(id) ?? row.remaining }));
}

function groupByNetwork(rows, networks) {
  const groups = Map.groupBy(rows, row => flowID({ ...row, key: networkOf(row.key) || row.key }));
  return [...groups].flatMap(([id, members]) => {
    const key = networkOf(members[0].key);
    if (!key || members.length < MIN_GROUP_SIZE) return members;
    const lowest = members.reduce((a, b) => remainingShare(b) < remainingShare(a) ? b : a);
    const group = { ...lowest, key, members, blocked: members.every(member => member.blocked) };
    for (const field of ["requests", "denied", "would_deny", "allowed_per_s", "denied_per_s"]) {
      group[field] = sumOf(members, member => member[field]);
    }
    const starts = members.map(member => member.since_ms).filter(Boolean);
    group.since_ms = starts.length ? Math.min(...starts) : 0;
    // The node's rates also cover addresses that are too light to be listed.
    return { ...group, ...networks.find(network => flowID(network) === id) };
  });
}

// holdOrder keeps the shown rows in their places, and appends new ones.
function holdOrder(rows, busiest) {
  const current = new Map(rows.map(row => [flowID(row), row]));
  const shown = new Set(shownKeys.map(flowID));
  const kept = shownKeys.map(row => current.get(flowID(row)) ?? { ...row, requests: 0, allowed_per_s: 0, denied_per_s: 0 });
  return [...kept, ...busiest.filter(row => !shown.has(flowID(row)))].slice(0, 2 * MAX_KEY_ROWS);
}

function isListInUse() {
  const selection = getSelection();
  return Date.now() - keysUsedAt < ORDER_HELD_FOR || (!selection.isCollapsed && $("top").contains(selection.anchorNode));
}

function drawKeys(snapshot) {
  const filter = $("find").key.value.trim().toLowerCase();
  const matches = row => row.key.toLowerCase().includes(filter) || networkOf(row.key).includes(filter);
  const rows = groupByNetwork(keyRows(snapshot).filter(matches), filter ? [] : snapshot.rates.networks);
  const busiest = keysTable.sorted(rows).slice(0, MAX_KEY_ROWS);
  const held = shownKeys.length > 0 && isListInUse();
  shownKeys = held ? holdOrder(rows, busiest) : busiest;

  const withMembers = shownKeys.flatMap(row => {
    if (!row.members || !expandedNetworks.has(flowID(row))) return row;
    const members = row.members.toSorted((a, b) => compareValues(a.key, b.key));
    return [row, ...members.map(member => ({ ...member, isMember: true }))];
  });
  const noMatch = "No matching key in the last minute. Click Look up to see its limits anyway.";
  keysTable.showInOrder(withMembers, filter ? noMatch : "No requests in the last minute.");
  const count = rows.length > shownKeys.length ? `Showing ${shownKeys.length} of ${formatCount(rows.length)} rows. ` : "";
  const paused = held ? " Sorting is paused while you use the list." : "";
  $("top-note").textContent = `${count}Rates cover ${snapshot.rates.period}.${paused}`;
}

function reorderKeys() {
  shownKeys = [];
  redraw();
}

function toggleNetwork(row) {
  if (!expandedNetworks.delete(flowID(row))) expandedNetworks.add(flowID(row));
  redraw();
}

for (const type of ["pointermove", "pointerdown", "keydown", "focusin"]) {
  $("top").addEventListener(type, () => keysUsedAt = Date.now());
}
$("find").key.oninput = reorderKeys;
$("find").onsubmit = event => {
  event.preventDefault();
  const key = event.target.key.value.trim();
  if (key) openPanel(key);
};
