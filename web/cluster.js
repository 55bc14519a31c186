// cluster.js — servers, nodes and recent events.

import {may} from './access.js';
import {absoluteTime, clockTime, element, formatBytes, formatNumber, plural, serverUrl, serviceAddress, setText, stateElement} from './format.js';

const events_shown = 100;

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
    const {cluster, leaderless} = this.#store;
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
          setText(part(node, 'name'), `server ${server.id}`);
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
          setText(part(node, 'detail'), [server.http, server.role].filter(Boolean).join(' · '));
        });
    setText(
        document.getElementById('tolerance'), leaderless ? '' : cluster?.tolerance?.detail ?? '');
    setText(document.getElementById('servers-count'),
        cluster ? `${servers.length} · term ${formatNumber(cluster.term ?? 0)}` : '');
    setText(document.getElementById('count-servers'), cluster ? String(servers.length) : '');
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
          this.#actions.commandLine(`brood agent --name n1 --servers ${serverUrl} ` +
              '--data-dir /var/lib/brood/agent'));
    }
  }

  #newNode(node) {
    const bar = element('div', {
      class: 'lease',
      role: 'meter',
      'aria-label': `Lease of ${node.name}`,
      'data-part': 'lease'
    },
        slot('span', 'lease-fill', {class: 'lease-fill'}));
    return element('li', {class: 'card node'},
        element('div', {class: 'card-line'},
            element('a', {
              href: `#/children?node=${encodeURIComponent(node.name)}`,
              'data-part': 'name',
              class: 'card-name',
              title: `Show the children on ${node.name}`
            },
                node.name),
            slot('span', 'state', {class: 'card-state'}),
            element('button', {type: 'button', class: 'button small', 'data-part': 'drain'})),
        element(
            'div', {class: 'lease-line'}, bar, slot('span', 'lease-text', {class: 'lease-text'})),
        slot('p', 'detail', {class: 'card-detail'}), slot('p', 'labels', {class: 'labels'}),
        slot('p', 'reason', {class: 'card-reason'}));
  }

  #updateNode(item, node) {
    if (item.dataset.state !== node.state) {
      item.dataset.state = node.state;
      part(item, 'state').replaceChildren(stateElement(node.state));
    }
    const drained = node.state === 'draining' || node.state === 'drained';
    const button = part(item, 'drain');
    setText(button, drained ? 'Undrain' : 'Drain');
    button.hidden =
        !may('operate') || !(drained || node.state === 'ready' || node.state === 'silent');
    button.onclick = () => (drained ? this.#actions.undrain(node.name) : this.#actions.drain(node));
    const left = node.lease_remaining_ms;
    const lease = this.#store.cluster?.lease_ms || 7500;
    const share = Math.min(1, Math.max(0, left ?? 0) / lease);
    const fill = part(item, 'lease-fill');
    fill.style.width = `${Math.round(share * 100)}%`;
    const meter = part(item, 'lease');
    meter.dataset.level = share > 0.4 ? 'good' : share > 0.15 ? 'warn' : 'bad';
    meter.setAttribute('aria-valuenow', String(Math.round(share * 100)));
    meter.setAttribute('aria-valuemin', '0');
    meter.setAttribute('aria-valuemax', '100');
    setText(part(item, 'lease-text'), leaseText(node));
    setText(part(item, 'detail'), [
      plural(node.children ?? 0, 'child', 'children'), node.address,
      node.memory_bytes
          ? `${formatBytes(node.memory_committed_bytes)} of ${formatBytes(node.memory_bytes)} committed`
          : '',
      this.#store.cluster?.witnesses?.includes(node.name) ? 'witness' : '',
      node.containment === 'weak' ? 'weak containment' : '',
      node.set_aside                            ? 'set aside'
          : node.eligible === false && !drained ? 'not eligible'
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

  drawEvents() {
    const list = document.getElementById('event-list');
    const events = this.#store.events.slice(0, events_shown);
    document.getElementById('events-empty').hidden = events.length > 0;
    const seen = new Map(); // several events may share an index
    updateList(list, events.map((event) => {
      const count = (seen.get(event.index) ?? 0) + 1;
      seen.set(event.index, count);
      return {
        event,
        key: `${event.index}/${event.topic}/${event.name}/${event.type}/${event.state}`
      };
    }),
        (item) => item.key, (item) => eventItem(item.event), () => {});
  }
}

function leaseText(node) {
  const left = node.lease_remaining_ms;
  if (left > 0) return `lease ${(left / 1000).toFixed(1)}\u00a0s`;
  if (left === 0 || node.state === 'lost' || node.state === 'left') return 'lease ended';
  return 'lease unknown'; // only a leader counts leases
}

// One line of what happened.
export function eventItem(event, {named = true} = {}) {
  const summary = eventText(event);
  const subject = !named || !event.name ? null
      : event.topic === 'child'
      ? element('a', {href: `#/child/${encodeURIComponent(event.name)}`}, event.name)
      : event.topic === 'service'
      ? element('a', {href: serviceAddress(event.name)}, `service ${event.name}`)
      : element('span', {class: 'event-name'},
            `${event.topic === 'cluster' ? '' : `${event.topic} `}${event.name}`);
  return element('li', {class: 'event'},
      event.at ? element('time', {datetime: event.at, title: absoluteTime(event.at)},
                     clockTime(event.at))
               : element('span', {}, ''),
      element('p', {}, subject, subject ? ' ' : null,
          element('span', {class: 'event-words'}, summary.what), event.state ? ' ' : null,
          event.state ? stateElement(event.state) : null,
          summary.where ? element('span', {class: 'event-where'}, ` ${summary.where}`) : null,
          event.by ? element('span', {
            class: 'event-where',
            title: `from ${event.from}, request ${event.request_id}`
          },
                         ` by ${event.by}`)
                   : null,
          event.reason ? element('span', {class: 'event-reason'}, event.reason) : null));
}

function eventText(event) {
  const node = event.topic === 'child' ? event.node : null;
  const moved = event.previous_node && node && event.previous_node !== node;
  const where = moved ? `${event.previous_node} → ${node}` : node ? `on ${node}` : '';
  const changed = event.state && event.previous_state && event.previous_state !== event.state;
  const plain = event.type === 'state' || event.type === event.state;
  const what = [
    plain ? '' : (event.type ?? '').replaceAll('_', ' '), changed ? `${event.previous_state} →` : ''
  ].filter(Boolean).join(', ');
  return {what, where};
}
