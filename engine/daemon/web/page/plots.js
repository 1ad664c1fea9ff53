// SPDX-License-Identifier: Apache-2.0
// The plots. The daemon reports totals, so a point is the difference between two samples. A value that is
// unknown is null, which leaves a gap.
import {bytes, duration, element, legendEntry} from "./format.js";

const WINDOW_MS = 3600e3;
const WINDOW_MIN_MS = 120e3;
const HISTORY_GAP_S = 25;
const COLORS = ["#2b7bd6", "#e08a2b", "#18a5a7", "#9467d8"];

class Plot {
  rows = [];
  canvas = element("div", "plot");
  legend = element("div", "legend");

  // The y axis reaches at least `floor`, so that an idle plot has no labels such as 0.5 B/s.
  constructor(id, names, format, binary, floor) {
    Object.assign(this, {names, format, binary, floor});
    document.getElementById(id).append(this.canvas, this.legend);
  }

  describe(row) {
    const text = (value) => value === null ? "–" : this.format(value);
    this.legend.replaceChildren(...this.names.map((name, i) => legendEntry(COLORS[i], `${name} ${text(row[i + 1])}`)));
  }

  ranges() {
    const [first, last] = [this.rows[0][0], this.rows.at(-1)[0]].map(Number);
    const isIdle = this.rows.every(([, ...values]) => values.every((value) => value < this.floor));
    return {dateWindow: [Math.min(first, last - WINDOW_MIN_MS), last], valueRange: [0, isIdle ? 1.1 * this.floor : null]};
  }

  create() {
    return new Dygraph(this.canvas, this.rows, {
      ...this.ranges(), interactionModel: {},
      labels: ["time", ...this.names], colors: COLORS, legend: "never", includeZero: true, labelsKMG2: this.binary,
      strokeWidth: 1.5, fillGraph: true, fillAlpha: 0.08, gridLineColor: "#8fa3b8", axisLineColor: "#8fa3b8",
      axes: {
        x: {drawGrid: false, pixelsPerLabel: 65},
        y: {axisLabelWidth: 64, axisLabelFormatter: (value) => this.format(value)},
      },
      highlightCallback: (event, x, points, index) => this.describe(this.rows[index]),
      unhighlightCallback: () => this.describe(this.rows.at(-1)),
    });
  }

  add(now, values = this.names.map(() => null)) {
    this.rows = [...this.rows.filter(([time]) => time < now && now - time < WINDOW_MS), [now, ...values]];
  }

  draw() {
    if (this.rows.length === 0 || this.canvas.offsetWidth === 0) return; // a plot that is created while hidden gets a fixed size
    this.describe(this.rows.at(-1));
    if (!window.Dygraph) this.canvas.textContent = "The plot library (dygraphs) is not available.";
    else if (this.graph) this.graph.updateOptions({file: this.rows, ...this.ranges()});
    else this.graph = this.create();
  }
}

const lag = new Plot("lag", ["worst sync", "worst async"], duration, false, 0.01);
const latency = new Plot("latency", ["write mean", "write p99", "read mean", "read p99"], duration, false, 0.001);
const throughput = new Plot("throughput", ["write", "read", "replication"], (value) => `${bytes(value)}/s`, true, 1024);
const plots = [lag, latency, throughput];
let previous = null;

// The percentile is interpolated within its bucket, as by Prometheus.
function meanAndP99(before, after) {
  const count = after.count - before.count;
  if (count <= 0 || after.sum < before.sum) return [null, null];
  const mean = (after.sum - before.sum) / count;
  const rank = 0.99 * count;
  let [lower, below] = [0, 0];
  for (const [i, [bound, total]] of after.buckets.entries()) {
    const within = total - before.buckets[i][1];
    if (within >= rank) return [mean, lower + (bound - lower) * (rank - below) / (within - below)];
    [lower, below] = [bound, within];
  }
  return [mean, lower];
}

function record(io, time) {
  const before = previous ?? io;
  const elapsed = io.clock - before.clock;
  const rate = (key) => elapsed > 0 && io[key] >= before[key] ? (io[key] - before[key]) / elapsed : null;
  lag.add(time, [io.sync_lag, io.async_lag]);
  latency.add(time, [...meanAndP99(before.writes, io.writes), ...meanAndP99(before.reads, io.reads)]);
  throughput.add(time, ["write_bytes", "read_bytes", "sent_bytes"].map(rate));
  previous = io;
}

// The samples that the site has kept. They are placed by their age, because its clock can differ from the browser's.
export function addHistory(samples, siteTime) {
  const now = Date.now();
  for (const io of samples.filter((sample) => sample.time < siteTime)) {
    if (previous && io.clock - previous.clock > HISTORY_GAP_S) previous = null;
    record(io, new Date(now - 1000 * (siteTime - io.time)));
  }
}

export const drawPlots = () => plots.forEach((plot) => plot.draw());

export function addSample(io) {
  record(io, new Date());
  drawPlots();
}

export function addGap() {
  for (const plot of previous ? plots : []) {
    plot.add(new Date());
    plot.draw();
  }
  previous = null;
}
