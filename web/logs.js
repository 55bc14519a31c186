// logs.js — the output of a child or of a whole workload: its last lines, then what follows, over
// one streamed response.

import {childPath, errorOf, read, send} from './api.js';
import {absoluteTime, clockTime, element, formatNumber, setText} from './format.js';
import {mayStream, watchStreaming} from './tabs.js';

const lines_max = 5000;
const line_max = 65536; // longer lines are split
const tail = 1000;
const merged_tail = 100; // of each replica
const retry_ms = 2000;
// Colours and cursor movements of terminals mean nothing here.
const escapes = /\u001b(?:\[[0-9;?]*[ -/]*[@-~]|\][^\u0007\u001b]*(?:\u0007|\u001b\\)|[@-Z\\-_])/g;
// Before a line: the replica's name in a merged log or else the process, and then the time.
const prefix = /^(?:(\S+ +\| )|(\d+)\.(\d+) )?(\d{4}-\S+Z) /;

export class LogView {
  #path;
  #logs;
  #merged;
  #closed = new AbortController();
  #paused = false; // this tab has had to give up its stream
  #abort = null;
  #timer = 0;
  #query = ''; // of the lines that are shown
  #output = element('pre', {
    class: 'log',
    tabindex: '0',
    'aria-label': 'Log',
    role: 'log',
    'aria-live': 'off',
    'data-wrap': true,
    'data-times': true
  });
  #status = element('span', {class: 'log-status'});
  #found = element('span', {class: 'log-found'});
  #follow = element('input', {type: 'checkbox', checked: true, onchange: () => this.#resume()});
  #search = element('input', {
    type: 'search',
    placeholder: 'Search these lines',
    'aria-label': 'Search the lines that are loaded',
    oninput: () => this.#searchAgain()
  });
  #stream = element('select', {'aria-label': 'Stream', onchange: () => this.#open()},
      ...['both', 'stdout', 'stderr'].map(
          (value) => element('option', {value}, value === 'both' ? 'Both streams' : value)));
  #node = element('select', {'aria-label': 'Node', hidden: true, onchange: () => this.#open()},
      element('option', {value: ''}, 'Latest output'));
  #nodes = new Set(); // that #node offers
  #rest = ''; // a line that has not ended yet
  #last = null; // its element
  #following = false; // a response is open, and more may come
  #unreachable = false; // the child's node
  #process = ''; // the epoch and incarnation of the last line

  // With `merged`, `name` is that of a workload.
  constructor(name, {merged = false} = {}) {
    this.#path = childPath(name);
    this.#logs = merged ? `v1/logs?about=${encodeURIComponent(`service/${name}`)}&`
                        : `${this.#path}/logs?`;
    this.#merged = merged;
    const toggle = (label, attribute) => element('label', {class: 'check'}, element('input', {
      type: 'checkbox',
      checked: true,
      name: attribute,
      onchange: ({target}) => this.#output.toggleAttribute(`data-${attribute}`, target.checked)
    }),
        label);
    this.#output.addEventListener('scroll', () => {
      const atEnd =
          this.#output.scrollHeight - this.#output.scrollTop - this.#output.clientHeight < 24;
      if (this.#follow.checked === atEnd) return;
      this.#follow.checked = atEnd;
      if (this.#paused) this.#resume();
    }, {passive: true});
    this.node = element('div', {class: 'log-view'},
        element('div', {class: 'log-tools'}, this.#search, this.#stream, this.#node),
        element('div', {class: 'log-tools'},
            element('label', {class: 'check'}, this.#follow, 'Follow'), toggle('Wrap', 'wrap'),
            toggle('Times', 'times'), this.#found, this.#status),
        this.#output);
    this.#open();
    if (!merged) this.loadNodes();
    watchStreaming(() => mayStream() ? this.#resume() : this.#pause(), this.#closed.signal);
  }

  close() {
    this.#closed.abort();
    this.#stop();
  }

  #stop() {
    clearTimeout(this.#timer);
    this.#abort?.abort();
    this.#following = false;
  }

  #pause() {
    if (this.#node.value) return; // that response ends by itself
    this.#stop();
    this.#paused = true;
    setText(this.#status, 'Paused until you use this window');
  }

  // Resuming replaces the lines, so it waits while the user reads older ones.
  #resume() {
    this.#stick();
    if (!this.#paused) return;
    if (this.#follow.checked) this.#open();
    else setText(this.#status, 'Paused; select Follow to resume');
  }

  // The server keeps the response open while the child's node is silent or lost.
  setChild({state}) {
    this.#unreachable = state === 'unknown' || state === 'lost';
    if (this.#following) this.#showFollowing();
  }

  #showFollowing() {
    setText(this.#status, this.#unreachable ? 'Its node is not responding' : 'Live');
  }

  // The latest output comes from one node. The events tell where the earlier output is.
  async loadNodes() {
    const page = await read(`${this.#path}/events?limit=1000`).catch(() => null);
    for (const {epoch, node} of page?.body.items ?? []) {
      if (!epoch || !node || this.#nodes.has(node)) continue;
      this.#nodes.add(node);
      this.#node.firstChild.after(element('option', {value: node}, `Output on ${node}`));
    }
    this.#node.hidden = this.#nodes.size < 2;
  }

  // Reads from the tail, and again after the response has broken off.
  async #open() {
    this.#stop();
    this.#paused = false;
    const abort = new AbortController();
    this.#abort = abort;
    const node = this.#node.value;
    const query = `stream=${this.#stream.value}&timestamps&` +
        (this.#merged ? `tail=${merged_tail}&` : `tail=${tail}&incarnations&`) +
        (node ? `node=${encodeURIComponent(node)}` : 'follow');
    if (this.#query !== query) this.#clear();
    this.#query = query;
    if (!node && !mayStream()) {
      this.#pause();
      return;
    }
    setText(this.#status, 'Loading…');
    try {
      const response = await send(this.#logs + query,
          {headers: {Accept: 'text/plain', 'X-Brood-Keep-Alive': '1'}, signal: abort.signal});
      if (!response.ok) throw await errorOf(response);
      this.#clear();
      this.#output.toggleAttribute('data-read', true);
      this.#following = !node;
      if (node) setText(this.#status, '');
      else this.#showFollowing();
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let part; !(part = await reader.read()).done && !abort.signal.aborted;)
        this.#append(part.value);
      if (node || abort.signal.aborted) return;
      setText(this.#status, 'Stream ended; reconnecting…');
    } catch (error) {
      if (abort.signal.aborted) return;
      this.#output.removeAttribute('data-read');
      setText(this.#status,
          error instanceof TypeError ? 'This server cannot be reached' : error.message);
      // The output on that node is gone, so a retry would get the same response.
      if (node && (error.status === 404 || error.status === 409)) return;
    }
    this.#following = false;
    this.#timer = setTimeout(() => this.#open(), retry_ms);
  }

  #clear() {
    this.#output.replaceChildren();
    this.#output.removeAttribute('data-read');
    this.#rest = '';
    this.#last = null;
    this.#process = '';
  }

  #append(text) {
    const lines = (this.#rest + text).replaceAll('\r\n', '\n').split('\n');
    this.#rest = lines.pop();
    if (this.#rest.length > line_max) {
      lines.push(this.#rest);
      this.#rest = '';
    }
    this.#last?.remove();
    // An empty line is a keep-alive; a line of output has at least its prefix.
    for (const line of lines.filter(Boolean).slice(-lines_max)) this.#addLine(line);
    this.#last = this.#rest ? this.#addLine(this.#rest) : null;
    for (let extra = this.#output.childElementCount - lines_max; extra > 0; extra--)
      this.#output.firstChild.remove();
    this.#count();
    this.#stick();
  }

  // With a mark before it, if another process has written the line before.
  #addLine(line) {
    const [head = '', replica = '', epoch, incarnation, time] = prefix.exec(line) ?? [];
    const process = epoch ? `${epoch}.${incarnation}` : this.#process;
    if (this.#process && process !== this.#process)
      this.#output.append(element('span', {class: 'log-mark'}, 'Started again'));
    this.#process = process;
    const row = element('span', {class: 'log-line'},
        time && element('time', {datetime: time, title: absoluteTime(time)}, `${clockTime(time)} `),
        element('span'));
    row.text = replica + line.slice(head.length).replace(escapes, '');
    this.#showText(row);
    this.#output.append(row);
    return row;
  }

  // Hides a line without the search text, and highlights the first match in the others.
  #showText(row) {
    const wanted = this.#search.value.toLowerCase();
    const start = row.text.toLowerCase().indexOf(wanted);
    const end = start + wanted.length;
    row.hidden = start < 0;
    if (row.hidden || !wanted) {
      row.lastChild.textContent = row.text;
      return;
    }
    row.lastChild.replaceChildren(row.text.slice(0, start),
        element('mark', {}, row.text.slice(start, end)), row.text.slice(end));
  }

  #searchAgain() {
    for (const row of this.#output.querySelectorAll('.log-line')) this.#showText(row);
    this.#count();
    this.#stick();
  }

  #count() {
    const count = (selector) => formatNumber(this.#output.querySelectorAll(selector).length);
    setText(this.#found,
        this.#search.value && `${count('.log-line:not([hidden])')} of ${count('.log-line')} lines`);
  }

  #stick() {
    if (this.#follow.checked) this.#output.scrollTop = this.#output.scrollHeight;
  }
}
