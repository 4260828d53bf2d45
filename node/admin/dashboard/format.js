// Formats numbers, times and names the same way everywhere.
"use strict";

const SECOND = 1000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const formatCount = n => Math.round(n).toLocaleString("en");
const formatRate = n => n >= 100 ? formatCount(n) : n.toFixed(1);
const formatPercent = share => share > 0 && share < 0.01 ? "under 1%" : Math.round(100 * share) + "%";
const plural = (n, one, many = one + "s") => `${formatCount(n)} ${n === 1 ? one : many}`;

// formatDuration rounds up, in the largest unit of which there are at least two.
function formatDuration(ms) {
  const [length, name] = [[DAY, "days"], [HOUR, "hours"], [MINUTE, "minutes"]].find(([unit]) => ms >= 2 * unit) ?? [SECOND, "s"];
  return `${Math.ceil(ms / length)} ${name}`;
}

// The API has the rule "inline" where there is none.
function ruleName({ policy, rule }) {
  if (rule === "inline") return policy ? `${policy}/(none)` : "(direct)";
  return [policy, rule].filter(Boolean).join("/");
}

const formatDay = ms => new Date(ms).toLocaleDateString("en-GB", { day: "numeric", month: "short" });
const formatClock = ms => new Date(ms).toLocaleTimeString("en-GB");

// formatTime uses the browser's time zone. It omits today's date and the current year.
function formatTime(ms) {
  const time = new Date(ms);
  const now = new Date();
  if (time.toDateString() === now.toDateString()) return formatClock(ms);
  const year = time.getFullYear() === now.getFullYear() ? "" : " " + time.getFullYear();
  return `${formatDay(ms)}${year} ${formatClock(ms)}`;
}

function timeZoneName() {
  const parts = new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" }).formatToParts();
  return parts.find(part => part.type === "timeZoneName").value;
}

function formatNames(names, max = 6) {
  const shown = names.slice(0, max).join(", ");
  return names.length > max ? `${shown} and ${names.length - max} more` : shown;
}
