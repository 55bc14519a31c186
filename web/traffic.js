// traffic.js — the chart of requests and errors, from GET /v1/traffic, with the releases marked.

import {request} from './api.js';
import {element, formatDuration, formatNumber, plural} from './format.js';

const poll_ms = 5000;
const height = 170;
const intervals_min = 30; // a short history is not stretched over the whole width
const dark_mode = matchMedia('(prefers-color-scheme: dark)');

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);
const colour = (name) => getComputedStyle(document.body).getPropertyValue(name);
const clock = (seconds) => new Date(seconds * 1000).toLocaleTimeString('en-GB');

// `releases` are those of the API. Returns marks for TrafficChart.
export const releaseMarks = (releases, prefix = 'release ') => releases.map(
    ({number, created_at}) => ({label: `${prefix}${number}`, at: Date.parse(created_at) / 1000}));

// It is hidden while there have been no requests.
export class TrafficChart {
  #caption = element('figcaption');
  #box = element('div');
  node = element('figure', {class: 'traffic', hidden: true}, this.#caption, this.#box);
  #path;
  #marks = [];
  #plot = null;
  #timer = 0;
  #closed = new AbortController();
  #latest = null; // the response that is shown
  #observer = new ResizeObserver(() => this.#plot?.setSize(this.#size()));

  // `about` is a name as the API takes it, or '' for the whole cluster.
  constructor(about) {
    this.#path = `v1/traffic${about ? `?about=${encodeURIComponent(about)}` : ''}`;
    this.#observer.observe(this.#box);
    dark_mode.addEventListener('change', () => this.#repaint(), {signal: this.#closed.signal});
    this.#poll();
  }

  close() {
    this.#closed.abort();
    clearTimeout(this.#timer);
    this.#observer.disconnect();
    this.#plot?.destroy();
    this.node.remove();
  }

  // Each mark has a `label`, and a time `at` in seconds since 1970.
  setMarks(marks) {
    if (JSON.stringify(marks) === JSON.stringify(this.#marks)) return;
    this.#marks = marks;
    this.#plot?.redraw();
  }

  #size() {
    return {width: this.#box.clientWidth, height};
  }

  // A canvas does not follow the style sheet.
  #repaint() {
    this.#plot?.destroy();
    this.#plot = null;
    if (this.#latest) this.#draw(this.#latest);
  }

  async #poll() {
    try {
      if (!document.hidden) await this.#draw((await request('GET', this.#path)).body);
    } catch (error) {
      this.#caption.replaceChildren(`The chart is out of date: ${error.message}`);
    }
    if (!this.#closed.signal.aborted) this.#timer = setTimeout(() => this.#poll(), poll_ms);
  }

  async #draw(traffic) {
    const {start_at, interval_ms, requests, errors} = this.#latest = traffic;
    const total = sum(requests);
    // Most visits need no chart, so the library is loaded on demand.
    const library = total > 0 ? (await import('./uPlot.esm.js')).default : null;
    if (this.#closed.signal.aborted) return;
    this.node.hidden = total === 0;
    if (total === 0) return;
    this.#caption.replaceChildren(element('strong', {}, plural(total, 'request')), ' and ',
        element('strong', {}, plural(sum(errors), 'error')),
        ` in the last ${formatDuration(requests.length * interval_ms)}, counted every ${
            formatDuration(interval_ms)}`);
    const unknown = Array(Math.max(0, intervals_min - requests.length)).fill(null);
    const timeOf = (_, at) => (Date.parse(start_at) + (at - unknown.length) * interval_ms) / 1000;
    const counts = [[...unknown, ...requests], [...unknown, ...errors]];
    this.#plot ??= new library(this.#options(library, interval_ms / 1000), [[], [], []], this.#box);
    this.#plot.setData([counts[0].map(timeOf), ...counts]);
  }

  #options(library, interval) {
    const paths = library.paths.bars({align: 1, size: [0.9]});
    const value = (_, count) => (count === null ? '–' : formatNumber(count));
    const bars = (label, name) =>
        ({label, paths, value, width: 0, fill: colour(name), points: {show: false}});
    const lines = {stroke: colour('--line'), width: 1};
    const axis = {stroke: colour('--soft'), grid: lines, ticks: lines};
    const range = (_, first, last) => [first, last + interval];
    return {
      ...this.#size(),
      padding: [18, 24, 0, 0],
      cursor: {drag: {x: false}, y: false},
      scales: {x: {range}, y: {range: (_, __, peak) => [0, Math.max(4, peak * 1.1)]}},
      series: [
        {label: 'Time', value: (_, time) => (time === null ? '–' : clock(time))},
        bars('Requests', '--traffic'), bars('Errors', '--bad')
      ],
      axes: [
        {...axis, size: 28, space: 70, incrs: [60, 120, 300, 600, 1200], values: '{HH}:{mm}'},
        {...axis, size: 56}
      ],
      hooks: {draw: [(plot) => this.#drawMarks(plot)]}
    };
  }

  // From the newest to the oldest, and a label is left out if it would overlap the previous one.
  #drawMarks(plot) {
    const {ctx: canvas, bbox, scales: {x}} = plot;
    const shown = this.#marks.filter(({at}) => at >= x.min && at <= x.max).sort((a, b) => b.at - a.at);
    canvas.save();
    canvas.font = `${11 * devicePixelRatio}px sans-serif`;
    canvas.fillStyle = colour('--text');
    canvas.textAlign = 'right';
    canvas.textBaseline = 'bottom';
    let free = Infinity;
    for (const {label, at} of shown) {
      const left = Math.round(plot.valToPos(at, 'x', true));
      const gap = 4 * devicePixelRatio;
      canvas.fillRect(left, bbox.top - 3 * gap, devicePixelRatio, bbox.height + 3 * gap);
      if (left > free) continue;
      canvas.fillText(label, left - gap, bbox.top);
      free = left - canvas.measureText(label).width - 2 * gap;
    }
    canvas.restore();
    canvas.canvas.setAttribute('role', 'img');
    canvas.canvas.setAttribute('aria-label',
        ['Requests and errors over time', ...shown.map(({label, at}) => `${label} at ${clock(at)}`)]
            .join('; '));
  }
}
