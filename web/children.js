// children.js — the table of children: search, filters, sorting, and a window of rows, so that
// 10,000 cost no more than 50.

import {absoluteTime, childAddress, element, formatAge, formatNumber, reasonOf, serverUrl, setText, stateElement, stateSince} from './format.js';

const states = [
  'failed', 'lost', 'backoff', 'unknown', 'pending', 'starting', 'stopping', 'running', 'stopped',
  'scheduled', 'completed'
];
const no_filters = {
  query: '',
  state: '',
  node: '',
  supervisor: ''
};
const spare_rows = 8; // above and below what is seen

const since = (child, store) => stateSince(child, store.stateChanges.get(child.name));

const columns = [
  {id: 'name', label: 'Name', value: (child) => child.spec.name},
  {id: 'state', label: 'State', value: (child) => states.indexOf(child.state)},
  {id: 'node', label: 'Node', value: (child) => child.node ?? ''},
  {id: 'pid', label: 'PID', value: (child) => child.pid ?? 0, number: true},
  {
    id: 'restarts',
    label: 'Restarts',
    value: (child) => child.restarts ?? 0,
    number: true,
    descending: true
  },
  {
    id: 'since',
    label: 'Since',
    value: (child, store) => Date.parse(since(child, store) ?? '') || 0,
    number: true,
    descending: true
  },
  {id: 'reason', label: 'Reason', value: (child) => reasonOf(child)},
];

export class ChildrenTable {
  filters = no_filters;
  sort = {column: 'name', descending: false};
  view = []; // the children that match, in order
  selected = -1; // index into view

  #store;
  #rows = new Map(); // name → its <tr>, for those in the window
  #texts = new WeakMap();
  #body = document.getElementById('children-body');
  #table = document.getElementById('children-table');
  #above = element(
      'tr', {class: 'spacer', role: 'presentation'}, element('td', {colspan: columns.length}));
  #below = element(
      'tr', {class: 'spacer', role: 'presentation'}, element('td', {colspan: columns.length}));
  #frame = 0;
  #selectedName = '';

  constructor(store, {open, filtersChanged}) {
    this.#store = store;
    this.open = open;
    this.filtersChanged = filtersChanged;
    this.#body.append(this.#above, this.#below);
    this.#buildHead();
    addEventListener('scroll', () => this.draw(), {passive: true});
    addEventListener('resize', () => this.draw(), {passive: true});
    this.#body.addEventListener('click', (event) => {
      const row = event.target.closest('tr[data-name]');
      if (!row || event.target.closest('a') || getSelection().toString()) return;
      this.open(row.dataset.name);
    });
  }

  #buildHead() {
    for (const column of columns) {
      const button =
          element('button', {type: 'button', onclick: () => this.#sortBy(column)}, column.label);
      document.getElementById('children-head')
          .append(element('th', {
            scope: 'col',
            role: 'columnheader',
            class: `column-${column.id}${column.number ? ' number' : ''}`,
            'data-column': column.id
          },
              button));
    }
    this.#markSort();
  }

  #sortBy(column) {
    const again = this.sort.column === column.id;
    this.sort = {
      column: column.id,
      descending: again ? !this.sort.descending : Boolean(column.descending)
    };
    this.#markSort();
    this.refresh();
  }

  #markSort() {
    for (const head of document.getElementById('children-head').children) {
      const sorted = head.dataset.column === this.sort.column;
      if (sorted) head.setAttribute('aria-sort', this.sort.descending ? 'descending' : 'ascending');
      else head.removeAttribute('aria-sort');
    }
  }

  setFilters(filters) {
    this.filters = {...no_filters, ...filters};
    const search = document.getElementById('search');
    if (search.value !== this.filters.query) search.value = this.filters.query;
    this.refresh();
  }

  changeFilters(changes) {
    this.setFilters({...this.filters, ...changes});
    this.filtersChanged(this.filters);
  }

  // ---- what is shown

  #textOf(child) {
    let text = this.#texts.get(child);
    if (text === undefined) {
      const spec = child.spec;
      text =
          [
            spec.name, spec.supervisor, child.node, child.reason, spec.description, child.pid,
            child.key, ...(child.groups ?? [])
          ].join('\n')
              .toLowerCase();
      this.#texts.set(child, text);
    }
    return text;
  }

  #matches() {
    const {query, node, supervisor} = this.filters;
    const words = query.toLowerCase().split(/\s+/).filter(Boolean);
    const found = [];
    for (const child of this.#store.children.values()) {
      // An on-demand service has its card. Its workers appear only in a narrowed list.
      if (child.key && !node && words.length === 0) continue;
      if (node && child.node !== node) continue;
      if (supervisor && child.spec.supervisor !== supervisor) continue;
      if (words.length > 0) {
        const text = this.#textOf(child);
        if (!words.every((word) => text.includes(word))) continue;
      }
      found.push(child);
    }
    return found;
  }

  // Filters, sorts and redraws.
  refresh() {
    const matching = this.#matches();
    const counts = new Map();
    for (const child of matching) counts.set(child.state, (counts.get(child.state) ?? 0) + 1);
    this.#drawChips(counts, matching.length);
    const {state} = this.filters;
    const shown = state ? matching.filter((child) => child.state === state) : matching;
    const value = columns.find((column) => column.id === this.sort.column).value;
    const sign = this.sort.descending ? -1 : 1;
    const keys = new Map(shown.map((child) => [child, value(child, this.#store)]));
    const byName = (a, b) => (a.spec.name < b.spec.name ? -1 : a.spec.name > b.spec.name ? 1 : 0);
    shown.sort((a, b) => {
      const left = keys.get(a);
      const right = keys.get(b);
      return left < right ? -sign : left > right ? sign : byName(a, b);
    });
    this.view = shown;
    this.selected = this.#selectedName
        ? shown.findIndex((child) => child.spec.name === this.#selectedName)
        : -1;
    const total = this.#store.children.size;
    setText(document.getElementById('children-shown'),
        shown.length === total ? formatNumber(total)
                               : `${formatNumber(shown.length)} of ${formatNumber(total)}`);
    this.#table.setAttribute('aria-rowcount', String(shown.length + 1));
    this.#drawEmpty(total);
    this.#fillSelect('filter-node', 'node', 'All nodes',
        new Set(
            [...this.#store.nodes.map((node) => node.name), this.filters.node].filter(Boolean)));
    this.#fillSelect('filter-supervisor', 'supervisor', 'All supervisors',
        new Set([...this.#store.supervisors.map((one) => one.name), this.filters.supervisor].filter(
            Boolean)));
    this.draw();
  }

  #fillSelect(id, filter, all, names) {
    const select = document.getElementById(id);
    const wanted = ['', ...[...names].sort()];
    if (select.options.length !== wanted.length ||
        wanted.some((name, at) => select.options[at].value !== name)) {
      select.replaceChildren(
          ...wanted.map((name) => element('option', {value: name}, name || all)));
    }
    if (select.value !== this.filters[filter]) select.value = this.filters[filter];
    select.toggleAttribute('data-set', this.filters[filter] !== '');
  }

  #drawChips(counts, total) {
    const group = document.getElementById('state-chips');
    const present = states.filter((state) => counts.has(state) || state === this.filters.state);
    const wanted = ['', ...present];
    const known = new Map([...group.children].map((chip) => [chip.dataset.state, chip]));
    wanted.forEach((state, at) => {
      const chip = known.get(state) ??
          element('button', {
            type: 'button',
            class: 'chip',
            'data-state': state,
            onclick: () => this.changeFilters({state: this.filters.state === state ? '' : state})
          },
              state ? stateElement(state) : 'All', element('span', {class: 'count'}));
      setText(chip.lastChild, formatNumber(state ? counts.get(state) ?? 0 : total));
      chip.setAttribute('aria-pressed', String(this.filters.state === state));
      known.delete(state);
      if (group.children[at] !== chip) group.insertBefore(chip, group.children[at] ?? null);
    });
    for (const chip of known.values()) chip.remove();
    group.hidden = this.#store.children.size === 0;
  }

  #drawEmpty(total) {
    const empty = document.getElementById('children-empty');
    const onlyWorkers = this.view.length === 0 && !Object.values(this.filters).some(Boolean) &&
        [...this.#store.services.values()].some((service) => service.on_demand);
    const kind = !this.#store.loaded ? 'loading'
        : onlyWorkers                ? 'workers'
        : total === 0                ? 'none'
        : this.view.length === 0     ? 'unmatched'
                                     : '';
    this.#table.hidden = kind !== '';
    empty.hidden = kind === '';
    if (empty.dataset.kind === kind) return;
    empty.dataset.kind = kind;
    if (kind === 'loading') {
      empty.replaceChildren(element('p', {}, 'Loading children…'));
    } else if (kind === 'workers') {
      empty.replaceChildren(element('p', {}, 'Select a service to list its running workers.'));
    } else if (kind === 'none') {
      empty.replaceChildren(element('p', {class: 'empty-title'}, 'No children yet'),
          element('p', {},
              'A child is a named process that the cluster keeps running. Start your first child:'),
          commandLine(`brood run --server ${serverUrl} hello -- /bin/sh -c ` +
              `'while :; do date; sleep 5; done'`));
    } else if (kind === 'unmatched') {
      empty.replaceChildren(element('p', {class: 'empty-title'}, 'No child matches'),
          element('p', {}, 'Change the search text or the filters.'),
          element('button',
              {type: 'button', class: 'button', onclick: () => this.changeFilters(no_filters)},
              'Clear search and filters'));
    }
  }

  // ---- the window of rows

  draw() {
    if (this.#frame) return;
    const run = () => {
      this.#frame = 0;
      this.#drawWindow();
    };
    this.#frame = document.hidden ? setTimeout(run, 200) : requestAnimationFrame(run);
  }

  rowHeight() {
    return parseFloat(getComputedStyle(this.#table).getPropertyValue('--row')) || 36;
  }

  #drawWindow() {
    if (this.#table.hidden) return;
    const height = this.rowHeight();
    const top = this.#body.getBoundingClientRect().top;
    const total = this.view.length;
    const first =
        Math.min(Math.max(0, Math.floor(-top / height) - spare_rows), Math.max(0, total - 1));
    const last = Math.min(total, Math.ceil((innerHeight - top) / height) + spare_rows);
    const shown = this.view.slice(first, Math.max(first, last));
    const names = new Set(shown.map((child) => child.spec.name));
    for (const [name, row] of this.#rows) {
      if (names.has(name)) continue;
      row.remove();
      this.#rows.delete(name);
    }
    let cursor = this.#above.nextSibling;
    shown.forEach((child, offset) => {
      let row = this.#rows.get(child.spec.name);
      if (!row) {
        row = this.#newRow(child.spec.name);
        this.#rows.set(child.spec.name, row);
      }
      this.#fillRow(row, child, first + offset);
      if (row === cursor) cursor = cursor.nextSibling;
      else this.#body.insertBefore(row, cursor);
    });
    this.#above.style.height = `${first * height}px`;
    this.#below.style.height = `${(total - first - shown.length) * height}px`;
  }

  #newRow(name) {
    const row = element('tr', {role: 'row', 'data-name': name});
    for (const column of columns) {
      row.append(element(
          'td', {role: 'cell', class: `column-${column.id}${column.number ? ' number' : ''}`}));
    }
    row.children[0].append(element('a', {href: childAddress(name), title: name}, name));
    return row;
  }

  #fillRow(row, child, index) {
    const [, state, node, pid, restarts, age, reason] = row.children;
    row.setAttribute('aria-rowindex', String(index + 2));
    row.toggleAttribute('data-selected', index === this.selected);
    row.toggleAttribute('data-striped', index % 2 === 1);
    if (row.dataset.state !== child.state) {
      row.dataset.state = child.state;
      state.replaceChildren(stateElement(child.state));
    }
    setText(node, child.node ?? '–');
    setText(pid, child.pid ? String(child.pid) : '–');
    setText(restarts, String(child.restarts ?? 0));
    restarts.toggleAttribute('data-some', (child.restarts ?? 0) > 0);
    const time = since(child, this.#store);
    setText(age, time ? formatAge(time) : '–');
    age.title = time ? absoluteTime(time) : '';
    const reasonText = reasonOf(child);
    setText(reason, reasonText);
    reason.title = reasonText;
  }

  // ---- the keyboard

  // Moves the selection by `step` and returns the child under it.
  select(step) {
    if (this.view.length === 0) return null;
    const from = this.selected < 0 ? (step > 0 ? -1 : this.view.length) : this.selected;
    this.selectIndex(Math.min(this.view.length - 1, Math.max(0, from + step)));
    return this.view[this.selected];
  }

  selectIndex(index) {
    this.selected = index;
    this.#selectedName = this.view[index]?.spec.name ?? '';
    const height = this.rowHeight();
    const top = this.#body.getBoundingClientRect().top + index * height;
    const header = document.querySelector('.top').offsetHeight + height;
    if (top < header) scrollBy(0, top - header);
    else if (top + height > innerHeight) scrollBy(0, top + height - innerHeight + 8);
    this.#drawWindow();
  }

  selectName(name) {
    this.#selectedName = name;
    this.selected = this.view.findIndex((child) => child.spec.name === name);
    this.draw();
  }
}

// A command to copy.
export function commandLine(text) {
  const button = element('button', {
    type: 'button',
    class: 'button small',
    onclick: async () => {
      try {
        await navigator.clipboard.writeText(text);
        setText(button, 'Copied');
      } catch {
        setText(
            button, 'Select it'); // no clipboard on a page without TLS; the text can be selected
        getSelection().selectAllChildren(button.previousSibling);
      }
      setTimeout(() => setText(button, 'Copy'), 2000);
    }
  },
      'Copy');
  return element('div', {class: 'command-line'}, element('code', {}, text), button);
}
