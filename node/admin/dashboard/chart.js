// Draws allowed and denied requests over time, with axes and a tooltip.
"use strict";

const CHART_MARGIN = { top: 24, right: 8, bottom: 22, left: 44 };
const TIME_TICKS = [MINUTE, 2 * MINUTE, 10 * MINUTE, 20 * MINUTE, 3 * HOUR, 6 * HOUR, 12 * HOUR, 5 * DAY, 10 * DAY];
const MIN_TICK_PIXELS = 64;

class Chart {
  constructor() {
    this.svg = svg("svg", { role: "img", "aria-label": "Requests per second. The arrow keys read out the values." });
    this.tooltip = el("div", { className: "tooltip", hidden: true, role: "status" });
    this.element = el("div", { className: "chart", tabIndex: 0 }, this.svg, this.tooltip);
    this.steps = [];
    this.cursor = null; // the time that the tooltip describes

    this.element.onpointermove = this.element.onpointerdown = event => {
      this.moveCursor(this.timeAt(event.clientX - this.svg.getBoundingClientRect().left));
    };
    this.element.onpointerleave = event => {
      if (event.pointerType === "mouse") this.moveCursor(null);
    };
    this.element.onblur = () => this.moveCursor(null);
    this.element.onkeydown = event => this.stepCursor({ ArrowLeft: -1, ArrowRight: 1 }[event.key]);
    new ResizeObserver(() => this.draw()).observe(this.element);
  }

  // show takes steps {from, to, allowed, denied} in chronological order, and marks {time, label} with the latest first.
  show(steps, from, to, marks) {
    Object.assign(this, { steps, from, to, marks });
    this.draw();
  }

  plotWidth() {
    return this.svg.clientWidth - CHART_MARGIN.left - CHART_MARGIN.right;
  }

  x(time) {
    const share = (time - this.from) / (this.to - this.from);
    return CHART_MARGIN.left + Math.min(Math.max(share, 0), 1) * this.plotWidth();
  }

  y(rate) {
    const bottom = this.svg.clientHeight - CHART_MARGIN.bottom;
    return bottom - rate / this.maxRate * (bottom - CHART_MARGIN.top);
  }

  timeAt(x) {
    return this.from + (x - CHART_MARGIN.left) / this.plotWidth() * (this.to - this.from);
  }

  moveCursor(time) {
    this.cursor = time;
    this.draw();
  }

  cursorIndex() {
    return this.steps.findIndex(step => this.cursor >= step.from && this.cursor < step.to);
  }

  stepCursor(direction) {
    if (!direction) return;
    const index = this.cursorIndex();
    const step = index < 0 ? this.steps.at(-1) : this.steps[index + direction];
    if (step) this.moveCursor(step.from);
  }

  draw() {
    if (!this.to || this.plotWidth() <= 0) return;
    const peak = peakOf(this.steps) || 1;
    const tick = roundUpToTick(peak / 4);
    this.maxRate = Math.ceil(peak / tick) * tick;
    const selected = this.steps[this.cursorIndex()];
    render(this.svg,
      this.rateAxis(tick),
      this.timeAxis(),
      this.area("allowed", () => 0, step => step.allowed),
      this.area("denied", step => step.allowed, step => step.allowed + step.denied),
      this.markLines(),
      ...(selected ? [this.highlight(selected)] : []));
    this.drawTooltip(selected);
  }

  rateAxis(tick) {
    const axis = svg("g", { class: "rate-axis" }, svg("text", { x: 0, y: 11 }, "requests/s"));
    for (let i = 0; i <= Math.round(this.maxRate / tick); i++) {
      const y = this.y(i * tick);
      const label = (i * tick).toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 });
      axis.append(
        svg("line", { class: "grid", x1: this.x(this.from), x2: this.x(this.to), y1: y, y2: y }),
        svg("text", { x: CHART_MARGIN.left - 6, y: y + 4, "text-anchor": "end" }, label));
    }
    return axis;
  }

  timeAxis() {
    const axis = svg("g", { class: "time-axis" });
    const minTick = (this.to - this.from) * MIN_TICK_PIXELS / this.plotWidth();
    const tick = TIME_TICKS.find(length => length >= minTick) ?? TIME_TICKS.at(-1);
    const offset = new Date(this.to).getTimezoneOffset() * MINUTE; // ticks fall on round local times
    for (let time = Math.ceil((this.from - offset) / tick) * tick + offset; time <= this.to; time += tick) {
      const x = this.x(time);
      const label = tick >= DAY ? formatDay(time) : formatClock(time).slice(0, 5);
      const anchor = x > this.x(this.to) - 16 ? "end" : "middle";
      axis.append(
        svg("line", { class: "grid", x1: x, x2: x, y1: CHART_MARGIN.top, y2: this.y(0) + 4 }),
        svg("text", { x, y: this.y(0) + 17, "text-anchor": anchor }, label));
    }
    return axis;
  }

  area(className, lower, upper) {
    const boxes = this.steps.map(step => {
      const left = this.x(step.from);
      return `M${left},${this.y(lower(step))}V${this.y(upper(step))}H${this.x(step.to)}V${this.y(lower(step))}Z`;
    });
    return svg("path", { class: className, d: boxes.join("") });
  }

  markLines() {
    const lines = svg("g", { class: "marks" });
    let lastLabel = Infinity;
    for (const { time, label } of this.marks.filter(mark => mark.time >= this.from)) {
      const x = this.x(time);
      lines.append(svg("line", { x1: x, x2: x, y1: CHART_MARGIN.top - 8, y2: this.y(0) }));
      const labelX = Math.max(x + 4, 2 * MIN_TICK_PIXELS); // beside the unit of the axis
      if (lastLabel - labelX < MIN_TICK_PIXELS) continue;
      lines.append(svg("text", { x: labelX, y: 11, "text-anchor": "end" }, label));
      lastLabel = labelX;
    }
    return lines;
  }

  highlight(step) {
    const x = this.x(step.from);
    const height = this.y(0) - CHART_MARGIN.top;
    return svg("rect", { class: "cursor", x, y: CHART_MARGIN.top, width: Math.max(this.x(step.to) - x, 1), height });
  }

  drawTooltip(step) {
    this.tooltip.hidden = !step;
    if (!step) return;
    render(this.tooltip,
      el("div", {}, `${formatTime(step.from)} to ${formatTime(step.to)}`),
      el("div", { className: "allowed" }, `${formatPreciseRate(step.allowed)} allowed per second`),
      el("div", { className: "denied" }, `${formatPreciseRate(step.denied)} denied per second`));
    const width = this.tooltip.offsetWidth;
    const beside = this.x(this.cursor) - width - 12;
    const left = beside >= 0 ? beside : Math.min(this.x(this.cursor) + 12, this.svg.clientWidth - width);
    this.tooltip.style.left = left + "px";
  }
}

const peakOf = steps => Math.max(0, ...steps.map(step => step.allowed + step.denied));

// A few requests in a day must not read as 0.0 per second.
const formatPreciseRate = rate => rate > 0 && rate < 0.1 ? rate.toPrecision(2) : formatRate(rate);

// roundUpToTick returns the next 1, 2 or 5 times a power of ten.
function roundUpToTick(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find(factor => power * factor >= value);
}
