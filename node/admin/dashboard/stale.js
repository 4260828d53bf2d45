// The state of the page when its figures are out of date.
"use strict";

const ADMIN_PORT_OFFSET = 3; // from the port for checks
const MAX_NODE_LINKS = 8;

let staleReason = "";

const isStale = () => staleReason !== "";

// setStale takes the reason why the figures are out of date, or "" if they are current.
function setStale(reason, snapshot) {
  staleReason = reason;
  document.body.classList.toggle("stale", isStale());
  document.title = isStale() ? "Stale data · Stint" : "Stint";
  if (isStale()) $("status").textContent = "State unknown";
  for (const banner of document.querySelectorAll(".stale-banner")) {
    banner.hidden = !isStale();
    render(banner, ...(isStale() ? staleMessage(reason, snapshot) : []));
  }
}

function staleMessage(reason, snapshot) {
  if (!snapshot) return [el("p", {}, el("b", {}, "No data. "), reason)];
  const { members } = snapshot.cluster;
  const self = members.find(member => member.self);
  const headline = `Stale data: no update from ${self?.name ?? "this node"} since ${formatTime(snapshot.rates.now)}. `;
  const others = members.filter(member => !member.self && member.state === "alive" && member.checks);
  const links = others.slice(0, MAX_NODE_LINKS).map(member => el("a", { href: dashboardURL(member, self) }, member.name));
  const message = [el("p", {}, el("b", {}, headline), reason)];
  if (links.length) message.push(el("p", {}, "Open the dashboard of another node: ", ...links));
  return message;
}

// dashboardURL assumes that a node on the same host is reachable by the name that the browser uses.
function dashboardURL(member, self) {
  const split = address => address.match(/^(.*):(\d+)$/).slice(1);
  const [host, port] = split(member.checks);
  const isSameHost = self?.checks && split(self.checks)[0] === host;
  return `${location.protocol}//${isSameHost ? location.hostname : host}:${Number(port) + ADMIN_PORT_OFFSET}/${location.hash}`;
}
