// logs.js — a child's output: its last lines, then what follows, over one streamed response.

import {childPath, errorOf, send} from './api.js';
import {element, setText} from './format.js';

const lines_max = 5000;
const line_max = 65536; // what never ends is cut here
const tail = 200;
const retry_ms = 2000;
// Colours and cursor movements of terminals mean nothing here.
const escapes = /\u001b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\u0007\u001b]*(?:\u0007|\u001b\\)|[@-Z\\-_])/g;

export class LogView {
  #name;
  #abort = null;
  #timer = 0;
  #closed = false;
  #stream = 'both';
  #output = element(
      'pre', {class: 'log', tabindex: '0', 'aria-label': 'Log', role: 'log', 'aria-live': 'off'});
  #status = element('span', {class: 'log-status'});
  #follow = element('input', {type: 'checkbox', checked: true, onchange: () => this.#stick()});
  #rest = ''; // a line that has not ended yet
  #last = null; // its text node

  constructor(name) {
    this.#name = name;
    const stream = element('select', {
      'aria-label': 'Stream',
      onchange: () => {
        this.#stream = stream.value;
        this.#restart();
      }
    },
        ...['both', 'stdout', 'stderr'].map(
            (value) => element('option', {value}, value === 'both' ? 'stdout and stderr' : value)));
    const wrap = element('input', {
      type: 'checkbox',
      checked: true,
      onchange: () => this.#output.toggleAttribute('data-wrap', wrap.checked)
    });
    this.#output.toggleAttribute('data-wrap', true);
    this.#output.addEventListener('scroll', () => {
      const atEnd =
          this.#output.scrollHeight - this.#output.scrollTop - this.#output.clientHeight < 24;
      if (this.#follow.checked !== atEnd) this.#follow.checked = atEnd;
    }, {passive: true});
    this.node = element('div', {class: 'log-view'},
        element('div', {class: 'log-tools'}, stream,
            element('label', {class: 'check'}, this.#follow, 'Follow'),
            element('label', {class: 'check'}, wrap, 'Wrap'), this.#status),
        this.#output);
    this.#open();
  }

  close() {
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#abort?.abort();
  }

  // Once more from the tail: after the child has been started again, or when another stream is
  // requested.
  #restart() {
    clearTimeout(this.#timer);
    this.#abort?.abort();
    this.#open();
  }

  async #open() {
    const abort = new AbortController();
    this.#abort = abort;
    setText(this.#status, 'Reading…');
    try {
      const response =
          await send(`${childPath(this.#name)}/logs?stream=${this.#stream}&tail=${tail}&follow`,
              {headers: {Accept: 'text/plain'}, signal: abort.signal});
      if (!response.ok) throw await errorOf(response);
      this.#clear();
      setText(this.#status, 'Live');
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (;;) {
        const {value, done} = await reader.read();
        if (done) break;
        this.#append(value);
      }
      setText(this.#status, 'Ended; reading again…');
    } catch (error) {
      if (abort.signal.aborted) return;
      setText(this.#status,
          error instanceof TypeError ? 'This server cannot be reached' : error.message);
    }
    if (!this.#closed && !abort.signal.aborted)
      this.#timer = setTimeout(() => this.#open(), retry_ms);
  }

  #clear() {
    this.#output.replaceChildren();
    this.#rest = '';
    this.#last = null;
  }

  #append(text) {
    const lines = (this.#rest + text).replace(escapes, '').replaceAll('\r\n', '\n').split('\n');
    this.#rest = lines.pop();
    if (this.#rest.length > line_max) {
      lines.push(this.#rest);
      this.#rest = '';
    }
    if (this.#last) this.#last.remove();
    const fragment = document.createDocumentFragment();
    for (const line of lines.slice(-lines_max)) fragment.append(`${line}\n`);
    this.#last = document.createTextNode(this.#rest);
    fragment.append(this.#last);
    this.#output.append(fragment);
    while (this.#output.childNodes.length > lines_max) this.#output.firstChild.remove();
    this.#stick();
  }

  #stick() {
    if (this.#follow.checked) this.#output.scrollTop = this.#output.scrollHeight;
  }
}
