// cluster.js — the lists of servers and nodes.

import {may} from './access.js';
import {commandLine, element, formatBytes, formatNumber, nodeAddress, plural, redraw, serverName, serverUrl, setText, stateElement} from './format.js';

// Updates a list's items in place by key, so that focus and hover survive.
export function updateList(list, items, keyOf, create, update) {
  const known = new Map([...list.children].map((node) => [node.dataset.key, node]));
  let cursor = list.firstChild;
  for (const item of items) {
    const key = String(keyOf(item));
    let node = known.get(key);
    if (!node) {
      node = create(item);
      node.dataset.key = key;
    }
    known.delete(key);
    update(node, item);
    if (node === cursor) cursor = cursor.nextSibling;
    else list.insertBefore(node, cursor);
  }
  for (const node of known.values()) node.remove();
}

const part = (node, name) => node.querySelector(`[data-part="${name}"]`);
const slot = (tag, name, attributes = {}) => element(tag, {'data-part': name, ...attributes});

export class ClusterView {
  #store;
  #actions;

  constructor(store, actions) {
    this.#store = store;
    this.#actions = actions;
  }

  drawServers() {
    const {cluster} = this.#store;
    const leaderless = this.#store.leaderless || this.#store.away;
    const servers = cluster?.servers ?? [];
    const leader = leaderless ? null : cluster?.leader?.id;
    updateList(document.getElementById('server-list'), servers, (server) => server.id,
        () => element('li', {class: 'card server'},
            element('div', {class: 'card-line'}, slot('strong', 'name'),
                slot('span', 'leader', {class: 'tag leader'}), slot('span', 'here', {class: 'tag'}),
                slot('span', 'state', {class: 'card-state'})),
            slot('p', 'detail', {class: 'card-detail'})),
        (node, server) => {
          const leads = leader !== null && String(server.id) === String(leader);
          setText(part(node, 'name'), serverName(cluster, server.id));
          setText(part(node, 'leader'), leads ? 'leader' : '');
          setText(part(node, 'here'), server.http === location.host ? 'this page' : '');
          // Without a leader nobody knows who can be reached.
          const known = leader !== null && typeof server.reachable === 'boolean';
          const reachability = server.reachable ? 'up' : 'unreachable';
          const word = known ? reachability : 'unknown';
          const level = {unknown: 'quiet', unreachable: 'bad', up: 'good'}[word];
          if (node.dataset.word !== word) {
            node.dataset.word = word;
            part(node, 'state')
                .replaceChildren(element('span', {class: 'state', 'data-level': level}, word));
          }
          setText(part(node, 'detail'),
              [server.http, server.role].filter(Boolean).join(' · '));
        });
    setText(
        document.getElementById('tolerance'), leaderless ? '' : cluster?.tolerance?.detail ?? '');
    setText(document.getElementById('servers-count'), cluster ? String(servers.length) : '');
  }

  drawNodes() {
    const {nodes} = this.#store;
    updateList(document.getElementById('node-list'), nodes, (node) => node.name,
        (node) => this.#newNode(node), (item, node) => this.#updateNode(item, node));
    setText(document.getElementById('nodes-count'), formatNumber(nodes.length));
    setText(document.getElementById('count-nodes'), formatNumber(nodes.length));
    const empty = document.getElementById('nodes-empty');
    empty.hidden = nodes.length > 0 || !this.#store.loaded;
    if (!empty.hidden && !empty.firstChild) {
      empty.append(element('p', {class: 'empty-title'}, 'No nodes yet'),
          element('p', {}, 'Start an agent on each machine:'),
          commandLine(`brood agent --name n1 --servers ${serverUrl} ` +
              '--data-dir /var/lib/brood/agent'));
    }
  }

  #newNode(node) {
    const bar = slot('meter', 'memory', {'aria-label': `Committed memory of ${node.name}`});
    return element('li', {class: 'card node'},
        element('div', {class: 'card-line'},
            element('a', {href: nodeAddress(node.name), class: 'card-name'}, node.name),
            slot('span', 'state', {class: 'card-state'}),
            element('button', {type: 'button', class: 'button small', 'data-part': 'drain'})),
        element('div', {class: 'memory-line'}, bar, slot('span', 'memory-text')),
        slot('p', 'detail', {class: 'card-detail'}), slot('p', 'labels', {class: 'labels'}),
        slot('p', 'reason', {class: 'card-reason'}));
  }

  #updateNode(item, node) {
    const state = this.#store.away ? 'unknown' : node.state;
    redraw(part(item, 'state'), state, () => [stateElement(state)]);
    const drained = node.state === 'draining' || node.state === 'drained';
    const button = part(item, 'drain');
    setText(button, drained ? 'Uncordon' : 'Drain');
    button.hidden =
        !may('operate') || !(drained || node.state === 'ready' || node.state === 'silent');
    button.onclick = () => this.#actions.node(drained ? 'uncordon' : 'drain', node);
    const {memory_bytes: total, memory_committed_bytes: committed} = node;
    const meter = part(item, 'memory');
    meter.parentElement.hidden = !total;
    meter.value = total ? committed / total : 0;
    setText(
        part(item, 'memory-text'), `${formatBytes(committed)} of ${formatBytes(total)} committed`);
    setText(part(item, 'detail'), [
      plural(node.children ?? 0, 'child', 'children'), node.address, leaseText(node, this.#store),
      this.#store.cluster?.witnesses?.includes(node.name) ? 'witness' : '',
      node.containment === 'weak' ? 'weak containment' : '',
      node.condition && node.condition !== 'none' ? node.condition.replace('_', ' ')
          : node.eligible === false && !drained   ? 'not eligible'
                                                  : ''
    ].filter(Boolean).join(' · '));
    const labels = Object.entries(node.labels ?? {}).map(([key, value]) => `${key}=${value}`);
    const box = part(item, 'labels');
    if (box.dataset.labels !== labels.join(' ')) {
      box.dataset.labels = labels.join(' ');
      box.replaceChildren(...labels.map((label) => element('span', {class: 'label'}, label)));
    }
    setText(part(item, 'reason'), node.reason ?? '');
  }
}

export function leaseText(node, store) {
  const left = store.away ? null : node.lease_remaining_ms;
  if (left > 0) return `lease ${(left / 1000).toFixed(1)}\u00a0s`;
  if (left === 0 || node.state === 'lost' || node.state === 'left') return 'lease expired';
  return 'lease unknown'; // only a leader counts leases
}
