// keys.js — the keys of an on-demand service: as a grid, and as a list that can be searched.

import {may} from './access.js';
import {read, remove, request, servicePath} from './api.js';
import {confirmAction, perform} from './dialogs.js';
import {childAddress, element, formatDuration, formatNumber, formatSize, parameterTexts, plural, redraw, smallButton, stateElement, tableElement, timeElement, workloadAddress} from './format.js';
import {note} from './page.js';
import {childSquare, groupSquares, lookOf, scaleFor} from './squares.js';

const page_size = 25;
const band_max = 300; // squares for the keys of one kind
const typing_ms = 150;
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

const dataSize = ({data_bytes}) => (data_bytes === null ? 'local files' : formatSize(data_bytes));

function keyCells(item) {
  return [
    element('a', {class: 'key-link', href: childAddress(item.name)}, item.key),
    stateElement(item.asleep ? 'asleep' : item.state),
    dataSize(item),
    item.node ?? '–',
    parameterTexts(item).join(' ') || '–',
    timeElement(item.slept_at),
  ];
}

export class KeysView {
  #service;
  #part = ''; // of the names that are listed
  #cursors = ['']; // of the pages up to the one that is shown
  #newest = null; // the responses to earlier requests are ignored
  #timer = 0;
  #body = element('div');

  constructor(service) {
    this.#service = service;
    // A browser would resolve the segments "." and "..", and so request another resource.
    const input = element('input', {
      type: 'search',
      placeholder: 'Part of a name, or a new key',
      'aria-label': 'Part of a name, or a new key',
      oninput: () => this.#find(input.value),
      required: true,
      pattern: '(?!\\.\\.?$).*'
    });
    const create = () => input.reportValidity() && createKey(this.#service, input.value);
    this.node = element('div', {class: 'keys-view'},
        element('div', {class: 'tool-line'}, input,
            may('operate', service) ? smallButton('create-key', 'Create…', create, {class: 'button'}) : null),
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

  // Each search examines the service's keys, so it waits for a pause in the typing.
  #find(part) {
    this.close();
    this.#part = part;
    this.#timer = setTimeout(() => this.#turnTo(['']), typing_ms);
  }

  #turnTo(cursors) {
    this.close();
    this.#cursors = cursors;
    this.#drawNote('Loading…');
    this.#load();
  }

  async #load() {
    const query = `limit=${page_size}&cursor=${encodeURIComponent(this.#cursors.at(-1))}` +
        (this.#part && `&q=${encodeURIComponent(this.#part)}`);
    const asked = read(`${listPath(this.#service.name)}?${query}`).catch((error) => ({error}));
    this.#newest = asked;
    const {body, error} = await asked;
    if (asked !== this.#newest) return;
    // In a large service, a page of a search can end before it has a match.
    if (body?.items.length === 0 && body.next_cursor) {
      this.#turnTo(this.#cursors.with(-1, body.next_cursor));
      return;
    }
    // A search among a million keys is too costly to repeat.
    if (!this.#part) this.#timer = setTimeout(() => this.#load(), poll_ms);
    if (error) this.#drawNote(error.message);
    else this.#drawPage(body);
  }

  #drawNote(text) {
    redraw(this.#body, text, () => [note(text)]);
  }

  #drawPage({items, next_cursor}) {
    const cursors = this.#cursors;
    const total = this.#service.replicas + this.#service.sleeping;
    redraw(this.#body, [items, next_cursor, total, this.#part], () => {
      if (items.length === 0 && cursors.length === 1)
        return [note(this.#part ? `No key has “${this.#part}” in its name.` : 'There are no keys.')];
      const what = this.#part ? `Keys with “${this.#part}”` : plural(total, 'key');
      const pager = element('div', {class: 'tool-line'},
          element('span', {}, `${what}, page ${formatNumber(cursors.length)}`),
          smallButton('previous', 'Previous', () => this.#turnTo(cursors.slice(0, -1)),
              {disabled: cursors.length === 1}),
          smallButton('next', 'Next', () => this.#turnTo([...cursors, next_cursor]),
              {disabled: !next_cursor}));
      const headings = ['Key', 'State', 'Data', 'Node', 'Parameters', 'Fell asleep'];
      return [pager, tableElement(headings, items.map(keyCells))];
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

// The rows for the page of a key. `details` is the response from keyPath, or null.
export function keyRows(details) {
  if (!details) return [];
  const {name, url, slept_at, alarm_at, inbox} = details;
  return [
    url && ['URL', element('a', {href: url, target: '_blank', rel: 'noopener', id: 'key-url'}, url)],
    ['Data', element('a', {href: childAddress(name, 'data')}, dataSize(details))],
    slept_at && ['Fell asleep', timeElement(slept_at)],
    alarm_at && ['Alarm', timeElement(alarm_at)],
    inbox && ['Inbox', `${inbox.waiting} waiting, ${inbox.set_aside} set aside`],
  ];
}
