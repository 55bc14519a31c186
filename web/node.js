// node.js — the page of one node: its usage, settings, children and events.

import {may} from './access.js';
import {readText} from './api.js';
import {leaseText} from './cluster.js';
import {Page, fieldItems, note} from './page.js';
import {eventItem} from './events.js';
import {childLink, element, formatBytes, formatCores, formatNumber, plural, redraw, stateElement, tableElement} from './format.js';
import {byNames} from './searches.js';
import {usageGraphs, watchUsage} from './usage.js';

const children_shown = 50;

export class NodePage extends Page {
  #store;
  #perform;
  #stopUsage = null;
  #usage = new Map(); // of its children, by name
  #overview = null;

  // `actions.node(action, node)` performs what a button says.
  constructor(store, actions) {
    super('node', {overview: 'Overview', timeline: 'Timeline'});
    this.#store = store;
    this.#perform = actions.node;
  }

  get #node() {
    return this.#store.nodes.find((node) => node.name === this.name);
  }

  enterTab() {
    if (this.tab === 'timeline') {
      this.#loadTimeline();
      return;
    }
    this.#overview = {
      graphs: element('div', {class: 'graphs'}),
      fields: element('dl', {class: 'fields'}),
      children: element('div', {class: 'node-children'})
    };
    this.parts.panel.append(...Object.values(this.#overview));
    this.#stopUsage = watchUsage({node: this.name}, (body, error) => this.#drawUsage(body, error));
  }

  leaveTab() {
    this.#store.searches.watch('node', null);
    this.#store.searches.watch('largest', null);
    this.#stopUsage?.();
    this.#usage = new Map();
    this.#overview = null;
  }

  // Called whenever nodes or children have changed.
  refresh() {
    if (!this.isOpen || !this.#store.loaded) return;
    const node = this.#node;
    this.parts.panel.hidden = !node && this.tab === 'overview';
    if (!node) {
      this.drawHead({reason: 'Node not found. It may have been removed.'});
      return;
    }
    this.drawHead(node, buttonsOf(node), (action) => this.#perform(action, this.#node));
    if (!this.#overview) return;
    const rows = this.#rowsOf(node);
    redraw(this.#overview.fields, rows, () => fieldItems(rows));
    this.#drawChildren();
  }

  addEvents(events) {
    if (!this.isOpen || this.tab !== 'timeline') return;
    if (events.some((event) => event.topic === 'node' && event.name === this.name))
      this.#loadTimeline();
  }

  #drawUsage(body, error) {
    const usage = body?.nodes.find((node) => node.name === this.name);
    const graphs = usage && !usage.error
        ? usageGraphs(usage, usage.cpu_capacity_millis, usage.memory_capacity_bytes)
        : [note(`Usage is not available: ${error || usage?.error || 'the node has no agent'}`)];
    this.#overview.graphs.replaceChildren(...graphs);
    this.#usage = new Map(body?.children.map((child) => [child.name, child]));
    this.#drawChildren();
  }

  #rowsOf(node) {
    const labels = Object.entries(node.labels).map(([key, value]) => `${key}=${value}`);
    const committed = formatBytes(node.memory_committed_bytes);
    return [
      ['Address', node.address],
      ['Lease', leaseText(node, this.#store).replace('lease ', '')],
      ['Eligible', node.eligible ? 'yes' : 'no'],
      node.condition !== 'none' && ['Condition', node.condition.replace('_', ' ')],
      node.resources && ['Free disk space', formatBytes(node.resources.free_bytes)],
      node.drain_deadline_at &&
          ['Drain deadline', new Date(node.drain_deadline_at).toLocaleString()],
      ['Labels', labels.join(', ') || '–'],
      [
        'Memory limits',
        node.memory_bytes ? `${committed} of ${formatBytes(node.memory_bytes)}` : committed
      ],
      ['Weight', formatNumber(node.weight)],
      ['Witness', this.#store.cluster?.witnesses?.includes(node.name) ? 'yes' : 'no'],
      ['Containment', node.containment],
      ['Version', node.version],
    ];
  }

  // The largest in memory come first: that order is stable, while CPU changes with every sample.
  #drawChildren() {
    const {searches} = this.#store;
    const largest = [...this.#usage.values()].sort((a, b) => b.memory_bytes - a.memory_bytes);
    const found = searches.watch('node', {node: this.name, limit: children_shown});
    if (!found) return;
    const {matches} = found;
    searches.watch(
        'largest', matches > children_shown ? byNames(largest.map(({name}) => name)) : null);
    const all = [...this.#store.children.values()]
                    .filter((child) => (child.node ?? child.binding?.node) === this.name)
                    .map(({name, state}) => {
                      const {cpu_millis = null, memory_bytes = null} = this.#usage.get(name) ?? {};
                      return {name, state, cpu_millis, memory_bytes};
                    })
                    .sort((a, b) => b.memory_bytes - a.memory_bytes || (a.name < b.name ? -1 : 1));
    const shown = all.slice(0, children_shown);
    const cells = ({name,
      state,
      cpu_millis: cpu,
      memory_bytes: memory}) => [childLink(name), stateElement(state),
        cpu === null ? '–' : formatCores(cpu), memory === null ? '–' : formatBytes(memory)];
    const box = this.#overview.children;
    if (box.contains(document.activeElement)) return; // a redraw would take the focus away
    redraw(box, [shown, matches], () => matches === 0 ? [note('This node has no children.')] : [
      tableElement(['Child', 'State', 'CPU', 'Memory'], shown.map(cells)),
      element('a', {href: `#/search?node=${encodeURIComponent(this.name)}`},
          `List ${plural(matches, 'child', 'children')}`)
    ]);
  }

  async #loadTimeline() {
    const {name} = this;
    let content;
    try {
      const text =
          await readText(`v1/events?follow=false&topic=node&name=${encodeURIComponent(name)}`);
      const events = text.split('\n').filter(Boolean).map((line) => JSON.parse(line)).reverse();
      const items = events.map((event) => eventItem(event, {named: false}));
      content = items.length ? element('ol', {class: 'events'}, ...items)
                             : note('This node has no recent events.');
    } catch (error) {
      content = note(error.message);
    }
    if (this.name === name && this.tab === 'timeline') this.parts.panel.replaceChildren(content);
  }
}

function buttonsOf({state, eligible, children}) {
  const away = state === 'silent' || state === 'lost';
  const operator = may('operate');
  return [
    operator && state === 'ready' && (eligible ? ['cordon', 'Cordon'] : ['uncordon', 'Uncordon']),
    operator && (state === 'ready' || state === 'silent') && ['drain', 'Drain…'],
    operator && (state === 'draining' || state === 'drained') && ['uncordon', 'Uncordon'],
    may('admin') && away && children > 0 && ['confirm-dead', 'Confirm it is dead…'],
    may('admin') && (state === 'lost' || state === 'left') && children === 0 &&
        ['forget', 'Forget…'],
    may('admin') && ['lost', 'left', 'drained'].includes(state) && ['remove', 'Remove machine…'],
  ].filter(Boolean);
}
