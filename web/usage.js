// usage.js — polls GET /v1/usage, and draws the CPU and memory graphs of the responses.

import {request} from './api.js';
import {clockTime, element, formatBytes, formatCores, formatDuration} from './format.js';

const poll_ms = 3000;
const width = 300; // of the viewBox, which is stretched to fit
const height = 56;

// Calls `each(body, error)` after every poll, until the returned function is called. Each poll
// costs a request to an agent, so a hidden tab makes none.
export function watchUsage(query, each) {
  let timer = 0;
  let stopped = false;
  const poll = async () => {
    if (!document.hidden) {
      const result = await request('GET', `v1/usage?${new URLSearchParams(query)}&history`)
                         .then(({body}) => [body, ''], (error) => [null, error.message]);
      if (stopped) return;
      each(...result);
    }
    timer = setTimeout(poll, poll_ms);
  };
  poll();
  return () => {
    stopped = true;
    clearTimeout(timer);
  };
}

// The sum of several children's usage. All agents sample at the same rate, but not at the same
// moments, so the histories are aligned at their ends.
export function totalUsage(children) {
  const sum = (points, field) => points.reduce(
      (total, point) => (Number.isFinite(point?.[field]) ? total + point[field] : total), null);
  const add = (points) =>
      ({cpu_millis: sum(points, 'cpu_millis'), memory_bytes: sum(points, 'memory_bytes')});
  const histories = children.map((child) => child.history);
  const longest = histories.reduce((a, b) => (b.length > a.length ? b : a));
  const history = longest.map(
      ({at}, index) => ({at, ...add(histories.map((one) => one.at(index - longest.length)))}));
  return {...add(children), history};
}

// `usage` is a child or a node of the response. The limits may be null.
export const usageGraphs =
    (usage, cpuLimit, memoryLimit) => [graph('CPU', usage, 'cpu_millis', cpuLimit, formatCores),
        graph('Memory', usage, 'memory_bytes', memoryLimit, formatBytes)];

function svg(tag, attributes, ...content) {
  const node = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...content);
  return node;
}

// The vertical axis goes from zero to the limit, or else to a little above the peak.
function graph(label, usage, field, limit, format) {
  const samples = (usage.history ?? []).filter((sample) => sample[field] !== null);
  const times = samples.map((sample) => Date.parse(sample.at));
  const span = times.at(-1) - times[0];
  const peak = Math.max(usage[field] ?? 0, ...samples.map((sample) => sample[field]));
  const top = Math.max(limit || peak * 1.25, peak, 1);
  const point = (sample, at) =>
      `${(times[at] - times[0]) / span * width},${height - sample[field] / top * height}`;
  const points = span > 0 ? samples.map(point).join(' ') : '';
  const summary =
      span > 0 ? `peak ${format(peak)} in the last ${formatDuration(span)}` : 'collecting samples…';
  const attributes = {
    viewBox: `0 0 ${width} ${height}`,
    preserveAspectRatio: 'none',
    role: 'img',
    'aria-label': `${label}: ${summary}`
  };
  return element('figure', {class: 'graph', 'data-field': field},
      element('figcaption', {}, `${label} `,
          element('strong', {}, usage[field] === null ? '–' : format(usage[field])),
          limit ? ` of ${format(limit)}` : ''),
      svg('svg', attributes,
          svg('polygon', {points: points && `0,${height} ${points} ${width},${height}`}),
          svg('polyline', {points})),
      element(
          'p', {class: 'card-detail', title: span > 0 && `since ${clockTime(times[0])}`}, summary));
}
