// A graph of all traffic or of one key. It combines the usage history with the 5-second steps of
// /v1/live, and has a choice of rule and time span.
"use strict";

const SLICE = 5 * SECOND;
// The nodes keep 11 slices, but do not all end the newest one at the same instant.
const LIVE_SLICES = 10;
const SLICE_DELAY = 500;
const SPANS = [
  { label: "5 minutes", length: 5 * MINUTE, per: "minute", period: MINUTE },
  { label: "hour", length: HOUR, per: "minute", period: MINUTE },
  { label: "24 hours", length: DAY, per: "hour", period: HOUR },
  { label: "30 days", length: 30 * DAY, per: "day", period: DAY },
];

class Graph {
  // The page must have the elements ID, ID-rule and ID-span.
  constructor(id) {
    this.ruleSelect = $(id + "-rule");
    this.spanSelect = $(id + "-span");
    this.spanSelect.append(...SPANS.map(({ label }) => el("option", {}, label)));
    this.chart = new Chart();
    this.numbers = el("div", { className: "numbers" });
    this.caption = note("");
    $(id).append(this.numbers, this.chart.element, this.caption);
    this.ruleSelect.onchange = () => this.draw();
    this.spanSelect.onchange = () => this.reloadHistory();
  }

  // select starts over with the traffic of a key, or with all traffic.
  select(key) {
    this.query = key ? { key } : { by: "rule" };
    this.slices = new Map(); // the points of /v1/live by their time
    this.current = null;
    this.now = Date.now();
    this.ruleSelect.replaceChildren(el("option", { value: "" }, "Sum of all rules"));
    this.reloadHistory();
  }

  span() {
    return SPANS[this.spanSelect.selectedIndex];
  }

  reloadHistory() {
    this.history = null;
    this.historyError = "";
    this.draw();
    this.loadHistory();
  }

  async loadHistory() {
    const { length, per } = this.span();
    const query = { ...this.query, per, since: `${length / MINUTE + 1}m` };
    this.lastQuery = query;
    this.loadedAt = Date.now();
    const history = await getHistory(query).catch(error => error);
    if (query !== this.lastQuery) return;
    if (history instanceof Error) {
      this.historyError = history.message;
    } else {
      this.history = history;
      this.historyError = "";
      this.addRules(history.periods.flatMap(period => period.entries ?? []));
    }
    this.draw();
  }

  // update takes the result of currentRates.
  update(rates) {
    this.now = rates.now;
    this.current = rates.rules;
    this.addRules(rates.rules);
    if (rates.points) this.addSlices(rates.points);
    if (Date.now() - this.loadedAt > MINUTE) this.loadHistory();
    this.draw();
  }

  addSlices(points) {
    const end = Math.floor((this.now - SLICE_DELAY) / SLICE) * SLICE;
    for (let from = end - LIVE_SLICES * SLICE; from < end; from += SLICE) {
      this.slices.set(from, points.filter(point => point.from_ms === from));
    }
    for (const from of this.slices.keys()) {
      if (from < this.now - SPANS[0].length - MINUTE) this.slices.delete(from);
    }
  }

  addRules(rows) {
    const known = new Set([...this.ruleSelect.options].map(option => option.value));
    for (const name of new Set(rows.map(ruleName))) {
      if (!known.has(name)) this.ruleSelect.append(el("option", { value: name }, name));
    }
  }

  sum(rows, field) {
    const rule = this.ruleSelect.value;
    return sumOf(rows.filter(row => !rule || ruleName(row) === rule), row => row[field]);
  }

  liveSteps() {
    if (this.span() !== SPANS[0]) return [];
    return [...this.slices].map(([from, points]) => (
      { from, to: from + SLICE, allowed: this.sum(points, "allowed_per_s"), denied: this.sum(points, "denied_per_s") }));
  }

  // historySteps returns the parts of a period that live steps do not cover. Their requests are
  // subtracted, so that a flood does not appear to begin at the start of its minute.
  historySteps(period, liveSteps) {
    const from = Date.parse(period.from);
    const to = Math.min(from + this.span().period, Date.parse(this.history.to));
    const covered = liveSteps.filter(step => step.from >= from && step.from < to).sort((a, b) => a.from - b.from);
    const gaps = [];
    let start = Math.max(from, Date.parse(this.history.begins ?? period.from));
    for (const step of [...covered, { from: to, to }]) {
      if (step.from > start) gaps.push({ from: start, to: step.from });
      start = Math.max(start, step.to);
    }
    const seconds = Math.max(sumOf(gaps, gap => gap.to - gap.from), SLICE) / SECOND;
    const rate = field => {
      const rest = this.sum(period.entries ?? [], field) - sumOf(covered, step => step[field] * SLICE / SECOND);
      return Math.max(rest, 0) / seconds;
    };
    const liveEnd = Math.max(...liveSteps.map(step => step.to));
    return gaps.filter(gap => gap.from !== liveEnd).map(gap => ({ ...gap, allowed: rate("allowed"), denied: rate("denied") }));
  }

  draw() {
    const { label, length } = this.span();
    const live = this.liveSteps();
    const past = (this.history?.periods ?? []).flatMap(period => this.historySteps(period, live));
    const steps = [...past, ...live].filter(step => step.to > this.now - length).sort((a, b) => a.from - b.from);
    this.chart.show(steps, this.now - length, this.now);
    render(this.numbers, ...["allowed", "denied"].map(verdict => {
      const rate = this.current ? formatRate(this.sum(this.current, verdict + "_per_s")) : "–";
      return el("span", {}, el("b", { className: verdict }, rate), " " + verdict);
    }));
    this.caption.textContent = `Last ${label}, peak ${formatPreciseRate(peakOf(steps))} per second.${this.caveat()}`;
  }

  caveat() {
    if (this.historyError) return ` No history: ${this.historyError}`;
    if (!this.history) return " Loading the history…";
    return this.history.complete === false ? " Some usage of this period is missing." : "";
  }
}
