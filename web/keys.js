// keys.js — the keys of an on-demand service: as a grid, and as a list in which one can be created.

import {may} from './access.js';
import {read, remove, request, servicePath} from './api.js';
import {confirmAction, perform} from './dialogs.js';
import {childAddress, element, formatDuration, formatNumber, parameterTexts, plural, redraw, stateElement, tableElement, timeElement, workloadAddress} from './format.js';
import {note} from './page.js';
import {childSquare, groupSquares, lookOf, scaleFor} from './squares.js';

const page_size = 25;
const band_max = 300; // squares for the keys of one kind
const poll_ms = 2000; // a write to a state has no event

const listPath = (service) => `${servicePath(service)}/keys`;
export const keyPath = (service, key) => `${listPath(service)}/${encodeURIComponent(key)}`;

// ---- the grid

// `groups` count the keys by state, and `known` are those that have been read. While all are known,
// each has its own square. Otherwise a square stands for many, so a million keys cost no more.
function band(word, groups, known) {
  const total = groups.reduce((sum, {count}) => sum + count, 0);
  if (total === 0) return '';
  const scale = scaleFor(total, band_max);
  const squares = known.length === total ? known.map((key) => childSquare(key))
                                         : groups.flatMap((group) => groupSquares(group, scale));
  return element('div', {class: 'key-band', 'data-band': word},
      element('p', {}, element('strong', {}, `${formatNumber(total)} ${word}`),
          scale > 1 ? element('span', {class: 'count'}, ` each square is ${plural(scale, 'key')}`) : ''),
      element('div', {class: 'squares'}, ...squares));
}

export class KeyGrid {
  node = element('div', {class: 'key-grid'});
  #store;

  constructor(store) {
    this.#store = store;
  }

  close() {
    this.#store.resources.watch('sleepers', null);
  }

  // `found` is the result of a search for the workers that are awake, with the problems first.
  draw({name, replicas, sleeping}, found) {
    const isSmall = sleeping > 0 && replicas + sleeping <= band_max;
    const listed =
        this.#store.resources.watch('sleepers', isSmall ? `${listPath(name)}?limit=${band_max}` : null);
    const sleepers = (listed?.items ?? [])
                         .filter(({asleep}) => asleep)
                         .map(({name}) => ({name, state: 'asleep'}));
    const workers = found.items.map(({name, state, release}) => ({name, state, release}));
    const groups = Object.entries(found.by_state).map(([state, count]) => ({state, count}));
    const fails = ({state}) => lookOf(state) === 'failing';
    const works = (worker) => !fails(worker);
    redraw(this.node, [groups, workers, sleeping, sleepers], () => [
      band('failing', groups.filter(fails), workers.filter(fails)),
      band('awake', groups.filter(works), workers.filter(works)),
      band('asleep', [{state: 'asleep', count: sleeping}], sleepers),
      found.matches + sleeping === 0 ? note('There are no keys yet.') : ''
    ]);
  }
}

// ---- the list

const button = (action, label, onclick, attributes = {}) => element('button',
    {type: 'button', class: 'button small', 'data-action': action, onclick, ...attributes}, label);

function workerCells(worker) {
  return [
    element('a', {class: 'key-link', href: childAddress(worker.name)}, worker.key),
    stateElement(worker.asleep ? 'asleep' : worker.state),
    worker.node ?? '–',
    parameterTexts(worker).join(' ') || '–',
    plural(worker.state_bytes, 'byte'),
    timeElement(worker.slept_at),
  ];
}

export class KeysView {
  #service;
  #cursors = ['']; // of the pages up to the one that is shown
  #newest = null; // the responses to earlier requests are ignored
  #timer = 0;
  #body = element('div');

  constructor(service) {
    this.#service = service;
    // A browser would resolve the segments "." and "..", and so request another resource.
    const input = element('input', {
      type: 'search',
      placeholder: 'Key',
      'aria-label': 'Key',
      required: true,
      pattern: '(?!\\.\\.?$).*'
    });
    const onsubmit = (event) => {
      event.preventDefault();
      location.hash = childAddress(`${service.name}/${input.value}`);
    };
    const create = () => input.reportValidity() && createKey(this.#service, input.value);
    this.node = element('div', {class: 'keys-view'},
        element('form', {class: 'keys-line', onsubmit}, input,
            element('button', {type: 'submit', class: 'button'}, 'Look up'),
            may('operate', service) ? button('create-key', 'Create…', create, {class: 'button'}) : null),
        this.#body);
    this.#turnTo(['']);
  }

  draw(service) {
    this.#service = service;
  }

  close() {
    clearTimeout(this.#timer);
    this.#newest = null;
  }

  #turnTo(cursors) {
    this.close();
    this.#cursors = cursors;
    this.#drawNote('Loading…');
    this.#load();
  }

  async #load() {
    const query = `limit=${page_size}&cursor=${encodeURIComponent(this.#cursors.at(-1))}`;
    const asked = read(`${listPath(this.#service.name)}?${query}`).catch((error) => ({error}));
    this.#newest = asked;
    const {body, error} = await asked;
    if (asked !== this.#newest) return;
    this.#timer = setTimeout(() => this.#load(), poll_ms);
    if (error) this.#drawNote(error.message);
    else this.#drawPage(body);
  }

  #drawNote(text) {
    redraw(this.#body, text, () => [note(text)]);
  }

  #drawPage({items, next_cursor}) {
    const cursors = this.#cursors;
    const total = this.#service.replicas + this.#service.sleeping;
    redraw(this.#body, [items, next_cursor, total], () => {
      if (items.length === 0 && cursors.length === 1) return [note('There are no keys.')];
      const pager = element('div', {class: 'keys-line'},
          element('span', {}, `${plural(total, 'key')}, page ${formatNumber(cursors.length)}`),
          button('previous', 'Previous', () => this.#turnTo(cursors.slice(0, -1)),
              {disabled: cursors.length === 1}),
          button('next', 'Next', () => this.#turnTo([...cursors, next_cursor]),
              {disabled: !next_cursor}));
      const headings = ['Key', 'State', 'Node', 'Parameters', 'Stored', 'Fell asleep'];
      return [pager, tableElement(headings, items.map(workerCells))];
    });
  }
}

// ---- one key

async function createKey({name}, key) {
  const path = keyPath(name, key);
  // The PUT would replace the parameters of an existing key, and restart it. In doubt, the key's
  // page is opened instead.
  if (await read(path).then(() => true, (error) => error.code !== 'not_found')) {
    location.hash = childAddress(`${name}/${key}`);
    return;
  }
  // The list of services has only a summary of each spec.
  const declared = await read(servicePath(name)).then(
      ({body}) => body.spec.on_demand?.parameters ?? [], () => []);
  const inputs = declared.map(
      (parameter) => element('input', {name: parameter.name, placeholder: parameter.default}));
  const parameters = () =>
      Object.fromEntries(inputs.filter(({value}) => value).map(({name, value}) => [name, value]));
  const send = (query = '') => request('PUT', `${path}?async${query}`, {body: {parameters: parameters()}});
  const confirmed = await confirmAction({
    title: `Create the key ${key}?`,
    text: 'Its worker is started.',
    confirm: 'Create',
    fields: inputs.map((input) => [input.name, input]),
    dryRun: () => send('&dry_run')
  });
  if (confirmed && await perform(() => send(), `The key ${key} is starting.`))
    location.hash = childAddress(`${name}/${key}`);
}

export async function deleteKey(service, key, retentionMs) {
  const path = keyPath(service, key);
  const confirmed = await confirmAction({
    title: `Delete the key ${key}?`,
    text: 'Its worker is stopped. Its stored state and saved files are erased after ' +
        `${formatDuration(retentionMs)}; until then, “brood rollback ${service}/${
              key}” brings it back.`,
    confirm: 'Delete',
    danger: true,
    dryRun: () => remove(`${path}?dry_run`)
  });
  if (confirmed && await perform(() => remove(path), `The key ${key} was deleted.`))
    location.hash = workloadAddress(service, 'keys');
}

// The rows for the page of a key. `worker` is a Worker of the API, or null.
export function keyRows(worker) {
  if (!worker) return [];
  const {url, state_bytes, slept_at, alarm_at, inbox} = worker;
  return [
    url && ['URL', element('a', {href: url, target: '_blank', rel: 'noopener', id: 'key-url'}, url)],
    state_bytes > 0 && ['Stored state', plural(state_bytes, 'byte')],
    slept_at && ['Fell asleep', timeElement(slept_at)],
    alarm_at && ['Alarm', timeElement(alarm_at)],
    inbox && ['Inbox', `${inbox.waiting} waiting, ${inbox.set_aside} set aside`],
  ];
}
