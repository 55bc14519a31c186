// events.js — the list of recent events, with its filters.

import {updateList} from './cluster.js';
import {absoluteTime, childLink, clockTime, element, formatNumber, nodeAddress, setText, stateElement, stateLevel, workloadAddress} from './format.js';

const page_size = 100;
const failure_types = new Set([
  'killed', 'hook_failed', 'reload_failed', 'handoff_failed', 'unkillable', 'overlap', 'conflict',
  'limit', 'job_interrupted', 'confirmed_dead', 'stop_failed'
]);

const isFailure = (event) => failure_types.has(event.type) || stateLevel(event.state) === 'bad' ||
    ['backoff', 'silent', 'unknown', 'rolled_back'].includes(event.state);

// The values of #event-kind that are not topics.
const kinds = {
  '': () => true,
  failures: isFailure,
  requests: (event) => Boolean(event.by) && !/^(node|server):/.test(event.by),
};

const searched = ['topic', 'name', 'type', 'state', 'node', 'previous_node', 'reason', 'by'];

export class EventsView {
  #store;
  #limit = page_size;
  #search = document.getElementById('event-search');
  #kind = document.getElementById('event-kind');
  #more = document.getElementById('events-more');

  constructor(store) {
    this.#store = store;
    const show = (limit) => {
      this.#limit = limit;
      this.draw();
    };
    this.#search.addEventListener('input', () => show(page_size));
    this.#kind.addEventListener('change', () => show(page_size));
    this.#more.addEventListener('click', () => show(this.#limit + page_size));
  }

  #matching() {
    const kind = this.#kind.value;
    const fits = kinds[kind] ?? ((event) => event.topic === kind);
    const words = this.#search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const hasWords = (event) => {
      const text = searched.map((field) => event[field]).join(' ').toLowerCase();
      return words.every((word) => text.includes(word));
    };
    return this.#store.events.filter((event) => fits(event) && (!words.length || hasWords(event)));
  }

  draw() {
    const total = this.#store.events.length;
    const events = this.#matching();
    const keyOf = (event) => [event.index, event.topic, event.name, event.type, event.state].join();
    updateList(document.getElementById('event-list'), events.slice(0, this.#limit), keyOf,
        (event) => eventItem(event), () => {});
    this.#more.hidden = events.length <= this.#limit;
    this.#kind.toggleAttribute('data-set', this.#kind.value !== '');
    setText(document.getElementById('events-count'),
        (events.length < total ? `${formatNumber(events.length)} of ` : '') + formatNumber(total));
    const empty = document.getElementById('events-empty');
    empty.hidden = events.length > 0;
    setText(empty, total > 0 ? 'No recent event matches.' : 'Nothing has happened yet.');
  }
}

// One line of what happened.
export function eventItem(event, {named = true} = {}) {
  const summary = eventText(event);
  const subject = !named || !event.name ? null
      : event.topic === 'child'         ? childLink(event.name)
      : event.topic === 'node' ? element('a', {href: nodeAddress(event.name)}, `node ${event.name}`)
      : event.topic === 'service'
      ? element('a', {href: workloadAddress(event.name)}, `service ${event.name}`)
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
