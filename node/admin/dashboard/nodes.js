// The state of the nodes: the header, warnings, the table, moving partitions and past faults.
"use strict";

const PARTITIONS = 4093;
const MAX_MOVES = 5;
const MAX_FAULTY_NODES = 10;

function stateOf(member) {
  if (isStale()) return "unknown";
  if (member.leaving) return "leaving";
  return member.state === "alive" && !member.serving ? "starting" : member.state;
}

function stateCell(member) {
  const state = stateOf(member);
  return span({ alive: "allowed", left: "soft", forgotten: "soft", unknown: "soft" }[state] ?? "denied", state);
}

const membersTable = new Table("members", [
  textColumn("Name", member => member.name + (member.self ? " (self)" : "")),
  { ...textColumn("State", stateOf), cell: stateCell },
  {
    label: "Partitions",
    className: "right",
    cell: member => formatPercent(member.partitions / PARTITIONS),
    sortBy: member => member.partitions,
  },
  textColumn("Version", member => member.version || "?"),
], { rowID: member => member.name, sortedBy: "Name" });

const regionsTable = new Table("regions", [
  textColumn("Other region", region => region.name),
  { ...textColumn("State", region => region.state), cell: regionStateCell },
  { label: "Lag", className: "right", cell: region => formatLag(region.lag_ms), sortBy: region => region.lag_ms },
  { label: "Queued", className: "right", cell: region => region.queued.toLocaleString(), sortBy: region => region.queued },
], { rowID: region => region.name, sortedBy: "Other region" });

function regionStateCell(region) {
  if (isStale()) return span("soft", "unknown");
  return span({ connected: "allowed", connecting: "soft" }[region.state] ?? "denied", region.state);
}

function formatLag(ms) {
  return ms < SECOND ? `${ms} ms` : formatDuration(ms);
}

function clusterSummary(cluster, hasProblems, findings) {
  const count = state => cluster.members.filter(member => member.state === state).length;
  const push = cluster.members.find(member => member.self)?.policies?.push;
  const parts = [plural(count("alive"), "node")];
  if (cluster.regions) parts.push(`region ${cluster.regions.self}`);
  if (push) parts.push(`policy push ${push}`);
  if (findings) return `${plural(findings, "finding")} about rules. ${parts.join(", ")}`;
  return (hasProblems ? "" : "Healthy. ") + parts.join(", ");
}

// clusterWarnings has the ongoing faults of all nodes, and then the details that need a token or a probe.
function clusterWarnings(cluster, top) {
  const each = (list, text) => (list ?? []).map(text);
  return [
    ...each(cluster.not_ready, obstacle => `This node is not ready: ${obstacle.text}.`),
    ...faultWarnings(top.conditions ?? {}),
    ...cluster.members.flatMap(memberDetails),
    ...each(cluster.policy_differences, d => `Policy ${d.policy} differs between nodes. Run stint members for details.`),
    ...each(cluster.open, port => `Unauthenticated access: ${port}.`),
    ...each(cluster.refused, peer => `Rejected peer ${peer.name} at ${peer.addr}: ${peer.why}`),
    ...each(top.missing, name => `${name} did not report its usage, so its requests are not included.`),
  ].map(text => el("p", {}, text));
}

// faultWarnings shows each ongoing fault in the words of one node, because it usually affects all of them.
function faultWarnings(conditions) {
  const faults = Object.entries(conditions).flatMap(([name, condition]) => (condition?.faults ?? []).map(fault => ({ ...fault, name })));
  const ongoing = faults.filter(fault => fault.now);
  return [...Map.groupBy(ongoing, fault => `${fault.cause} ${fault.kind}`).values()].flatMap(same => {
    const names = [...new Set(same.map(fault => fault.name))];
    return same.filter(fault => fault.name === names[0]).map(fault => `On ${formatNames(names)}: ${fault.text}`);
  });
}

function memberDetails(member) {
  const { name, state } = member;
  const details = [];
  if (state === "dead" || state === "suspect") {
    const since = member.silent_since_ms;
    const silence = since ? `has been unreachable since ${formatTime(since)}` : "is unreachable";
    details.push(`${name} ${silence}. ${member.why ?? ""} Other nodes take over its partitions.`);
  }
  if (member.policies?.refused) details.push(`${name} rejected the latest policy push: ${member.policies.refused}`);
  return details;
}

function drawNodes(cluster, conditions) {
  membersTable.show(cluster.members, "");
  $("regions-box").hidden = !cluster.regions;
  if (cluster.regions) regionsTable.show(cluster.regions.others, "");
  const alive = cluster.members.filter(member => member.state === "alive");
  const reporting = alive.filter(member => conditions[member.name]).map(member => ({ ...member, ...conditions[member.name] }));
  const silent = alive.filter(member => !conditions[member.name]);
  drawMoves(reporting, silent);
  // Shadow mode is no fault of a node, and the warnings have it already.
  drawFaults(reporting.map(node => ({ ...node, faults: node.faults?.filter(fault => fault.cause !== "shadow") })), silent);
}

function drawMoves(reporting, silent) {
  const moving = reporting.filter(node => node.coming);
  const moves = moving.map(node => node.move).filter(Boolean);
  let summary = silent.length ? "No node reports moving partitions." : "No partitions are moving.";
  if (moving.length) summary = "Partitions are moving.";
  const details = moves.slice(0, MAX_MOVES);
  if (moves.length > MAX_MOVES) details.push(`and ${moves.length - MAX_MOVES} more nodes`);
  render($("moves"), el("p", {}, summary), ...details.map(note));
}

function drawFaults(reporting, silent) {
  const started = node => formatTime(node.start_id / 1e6);
  const faulty = reporting.filter(node => node.faults?.length);
  const healthy = reporting.filter(node => !node.faults?.length);
  const parts = faulty.slice(0, MAX_FAULTY_NODES).flatMap(node => [
    el("h3", {}, node.name, span("soft", ` since ${started(node)}`)),
    el("ul", {}, ...node.faults.map(fault => el("li", {}, (fault.now ? "Ongoing: " : "") + fault.text))),
  ]);
  if (faulty.length > MAX_FAULTY_NODES) {
    parts.push(note(`${faulty.length - MAX_FAULTY_NODES} more nodes have faults. Run stint members for details.`));
  }
  if (healthy.length) {
    const names = formatNames(healthy.map(node => `${node.name} (since ${started(node)})`));
    parts.push(note(`No faults on ${names}.`));
  }
  if (silent.length) {
    const names = formatNames(silent.map(node => node.name));
    parts.push(note(`No report from ${names} (not responding).`));
  }
  render($("faults"), ...parts);
}
