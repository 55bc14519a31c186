// keys.js — the keys of an on-demand service: one page of them, or one key with its output.

import {may} from './access.js';
import {read, remove, servicePath} from './api.js';
import {confirmAction, perform} from './dialogs.js';
import {fieldItems, note} from './drawer.js';
import {childLink, element, formatNumber, parameterRows, parameterTexts, plural, redraw, stateElement, tableElement, timeElement} from './format.js';
import {LogView} from './logs.js';

const page_size = 25;
const poll_ms = 2000; // a write to a state has no event

const stateOf = (worker) => stateElement(worker.asleep ? 'asleep' : worker.state);
const button = (action, label, onclick, attributes = {}) => element('button',
    {type: 'button', class: 'button small', 'data-action': action, onclick, ...attributes}, label);

export class KeysView {
  #service;
  #cursors = ['']; // of the pages up to the one that is shown
  #key = ''; // the selected one; without it, a page is shown
  #newest = null; // the responses to earlier requests are ignored
  #timer = 0;
  #log = null;
  #input = element('input', {type: 'search', placeholder: 'Exact key', 'aria-label': 'Key'});
  #body = element('div');

  constructor(service) {
    this.#service = service;
    const onsubmit = (event) => {
      event.preventDefault();
      this.#select(this.#input.value);
    };
    const submit = element('button', {type: 'submit', class: 'button'}, 'Look up');
    this.node = element('div', {class: 'keys-view'},
        element('form', {class: 'keys-line', onsubmit}, this.#input, submit), this.#body);
    this.#select('');
  }

  draw(service) {
    this.#service = service;
  }

  close() {
    clearTimeout(this.#timer);
    this.#newest = null;
    this.#closeLog();
  }

  #closeLog() {
    this.#log?.close();
    this.#log?.node.remove();
    this.#log = null;
  }

  #path(key) {
    const list = `${servicePath(this.#service.name)}/workers`;
    if (key) return `${list}/${encodeURIComponent(key)}`;
    return `${list}?limit=${page_size}&cursor=${encodeURIComponent(this.#cursors.at(-1))}`;
  }

  #select(key) {
    this.close();
    this.#key = key;
    this.#input.value = key;
    this.#drawNote('Loading…');
    // The browser would resolve these segments, and so request another resource.
    if (key === '.' || key === '..') this.#drawNote('This is not a valid key.');
    else this.#load();
  }

  #turnTo(cursors) {
    this.#cursors = cursors;
    this.#select('');
  }

  async #load() {
    const asked = read(this.#path(this.#key)).catch((error) => ({error}));
    this.#newest = asked;
    const {body, error} = await asked;
    if (asked !== this.#newest) return;
    this.#timer = setTimeout(() => this.#load(), poll_ms);
    if (error) this.#drawNote(error.message);
    else if (this.#key) this.#drawKey(body);
    else this.#drawPage(body);
  }

  #backButton() {
    return button('all-keys', 'All keys', () => this.#select(''));
  }

  #drawNote(text) {
    this.#closeLog();
    redraw(this.#body, [this.#key, text], () => [note(text), this.#key ? this.#backButton() : '']);
  }

  #drawPage({items, next_cursor}) {
    const cursors = this.#cursors;
    const total = this.#service.replicas + this.#service.sleeping;
    const cells = (worker) => [button('show-key', worker.key, () => this.#select(worker.key),
                                   {class: 'key-link'}),
        stateOf(worker),
        worker.node ?? '–',
        parameterTexts(worker).join(' ') || '–',
        plural(worker.state_bytes, 'byte'),
        timeElement(worker.slept_at),
    ];
    redraw(this.#body, [items, next_cursor, total], () => {
      if (items.length === 0 && cursors.length === 1) return [note('There are no keys.')];
      const pager = element('div', {class: 'keys-line'},
          element('span', {}, `${plural(total, 'key')}, page ${formatNumber(cursors.length)}`),
          button('previous', 'Previous', () => this.#turnTo(cursors.slice(0, -1)),
              {disabled: cursors.length === 1}),
          button('next', 'Next', () => this.#turnTo([...cursors, next_cursor]),
              {disabled: !next_cursor}));
      return [
        pager,
        tableElement(
            ['Key', 'State', 'Node', 'Parameters', 'Stored', 'Fell asleep'], items.map(cells))
      ];
    });
  }

  #drawKey(worker) {
    redraw(this.#body, worker, () => {
      const removal = button('remove-key', 'Delete key…', () => this.#remove(worker.key),
          {class: 'button small danger-quiet'});
      const head = element('div', {class: 'keys-line'}, element('strong', {}, worker.key),
          may('operate', this.#service) ? removal : null, this.#backButton());
      return [head, element('dl', {class: 'fields'}, ...fieldItems(factsOf(worker)))];
    });
    if (this.#log || !worker.node) return;
    this.#log = new LogView(worker.name);
    this.node.append(this.#log.node);
  }

  async #remove(key) {
    const path = this.#path(key);
    const confirmed = await confirmAction({
      title: `Delete the key ${key}?`,
      text: 'Its worker is stopped, and its stored state is deleted. This cannot be undone.',
      confirm: 'Delete',
      danger: true,
      dryRun: () => remove(`${path}?dry_run`)
    });
    if (!confirmed) return;
    const removed = await perform(() => remove(path), `The key ${key} was deleted.`);
    if (removed && this.node.isConnected) this.#select('');
  }
}

function factsOf(worker) {
  return [
    ['State', stateOf(worker)],
    worker.reason && ['Reason', worker.reason],
    ['Child', childLink(worker.name)],
    ...parameterRows(worker),
    worker.node && [worker.asleep ? 'Last node' : 'Node', worker.node],
    ['Stored', plural(worker.state_bytes, 'byte')],
    worker.slept_at && ['Fell asleep', timeElement(worker.slept_at)],
    worker.alarm_at && ['Alarm', timeElement(worker.alarm_at)],
  ];
}
