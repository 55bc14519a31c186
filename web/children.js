// children.js — the table of children: search, filters, sorting, and a window of rows. The server
// does the search, and only the rows around the window are fetched.

import {absoluteTime, childAddress, element, formatAge, formatNumber, reasonOf, setText, stateElement, stateSince} from './format.js';

const states = [
  'failed', 'lost', 'backoff', 'unknown', 'pending', 'starting', 'stopping', 'running', 'stopped',
  'scheduled', 'completed'
];
const no_filters = {
  query: '',
  state: '',
  node: '',
  application: ''
};
const spare_rows = 8; // above and below what is seen
const block_rows = 50; // rows are fetched in multiples of this, so most scrolling needs no request

const since = (child, store) => stateSince(child, store.stateChanges.get(child.name));

const columns = [
  {id: 'name', label: 'Name'},
  {id: 'state', label: 'State'},
  {id: 'node', label: 'Node'},
  {id: 'pid', label: 'PID', number: true},
  {id: 'restarts', label: 'Restarts', number: true, descending: true},
  {id: 'since', label: 'Since', number: true, descending: true},
  {id: 'reason', label: 'Reason'},
];

export class ChildrenTable {
  filters = no_filters;
  sort = {column: 'name', descending: false};
  selectedName = '';

  #store;
  #rows = new Map(); // name → its <tr>, for those in the window
  #found = {items: [], offset: 0, matches: 0, children: 0, by_state: {}};
  #range = {offset: 0, limit: block_rows};
  #body = document.getElementById('children-body');
  #table = document.getElementById('children-table');
  #above = element(
      'tr', {class: 'spacer', role: 'presentation'}, element('td', {colspan: columns.length}));
  #below = element(
      'tr', {class: 'spacer', role: 'presentation'}, element('td', {colspan: columns.length}));
  #frame = 0;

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

  #search() {
    const {query, state, node, application} = this.filters;
    const q = query.trim();
    // An on-demand service has its card. Its workers appear only in a narrowed list.
    const kind = q || node ? '' : 'keyless';
    const {column: sort, descending} = this.sort;
    return this.#store.searches.watch(
        'table', {q, state, node, application, kind, sort, descending, ...this.#range});
  }

  // Requests what the filters select, and draws the latest result.
  refresh() {
    this.#found = this.#search() ?? this.#found;
    const {matches, children: total, by_state} = this.#found;
    const counts = new Map(Object.entries(by_state));
    this.#drawChips(counts, [...counts.values()].reduce((sum, count) => sum + count, 0));
    setText(document.getElementById('children-shown'),
        matches === total ? formatNumber(total)
                          : `${formatNumber(matches)} of ${formatNumber(total)}`);
    this.#table.setAttribute('aria-rowcount', String(matches + 1));
    this.#drawEmpty(total);
    this.#fillSelect('filter-node', 'node', 'All nodes',
        new Set(
            [...this.#store.nodes.map((node) => node.name), this.filters.node].filter(Boolean)));
    const named = this.#store.applications.map(({name}) => name);
    this.#fillSelect('filter-application', 'application', 'All applications',
        new Set([...named, this.filters.application].filter(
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
    group.hidden = this.#found.children === 0;
  }

  #drawEmpty(total) {
    const empty = document.getElementById('children-empty');
    const onlyWorkers = this.#found.matches === 0 && !Object.values(this.filters).some(Boolean) &&
        [...this.#store.services.values()].some((service) => service.on_demand);
    const kind = !this.#store.totals ? 'loading'
        : onlyWorkers                ? 'workers'
        : total === 0                ? 'none'
        : this.#found.matches === 0  ? 'unmatched'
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
      empty.replaceChildren(element('p', {}, 'There are no children yet.'));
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

  #requestRows(first, end) {
    const offset = Math.max(0, Math.floor((first - spare_rows) / block_rows)) * block_rows;
    const limit = Math.ceil((end + spare_rows - offset) / block_rows) * block_rows;
    this.#range = {offset, limit: Math.min(limit, 1000)};
    this.#search();
  }

  #drawWindow() {
    if (this.#table.hidden) return;
    const height = this.rowHeight();
    const top = this.#body.getBoundingClientRect().top;
    const total = this.#found.matches;
    const wantedFirst = Math.max(0, Math.min(Math.floor(-top / height) - spare_rows, total - 1));
    // A table that begins below the window still has its first rows, for the Tab key.
    const visibleEnd = Math.max(wantedFirst + spare_rows, Math.ceil((innerHeight - top) / height));
    const wantedEnd = visibleEnd + spare_rows;
    this.#requestRows(wantedFirst, Math.min(total, wantedEnd));
    const {items, offset: start} = this.#found;
    const first = Math.min(total, Math.max(wantedFirst, start));
    const shown = items.slice(first - start, Math.max(0, wantedEnd - start));
    const names = new Set(shown.map((child) => child.name));
    for (const [name, row] of this.#rows) {
      if (names.has(name)) continue;
      row.remove();
      this.#rows.delete(name);
    }
    let cursor = this.#above.nextSibling;
    shown.forEach((child, offset) => {
      let row = this.#rows.get(child.name);
      if (!row) {
        row = this.#newRow(child.name);
        this.#rows.set(child.name, row);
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
    row.toggleAttribute('data-selected', child.name === this.selectedName);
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

  // Moves the selection by `step` rows.
  select(step) {
    const {items, offset} = this.#found;
    if (items.length === 0) return;
    let from = items.findIndex((child) => child.name === this.selectedName);
    if (from < 0 && step < 0) from = items.length;
    const to = Math.min(items.length - 1, Math.max(0, from + step));
    this.selectedName = items[to].name;
    this.#scrollToRow(offset + to);
  }

  #scrollToRow(index) {
    const height = this.rowHeight();
    const top = this.#body.getBoundingClientRect().top + index * height;
    const header = document.querySelector('.top').offsetHeight + height;
    if (top < header) scrollBy(0, top - header);
    else if (top + height > innerHeight) scrollBy(0, top + height - innerHeight + 8);
    this.#drawWindow();
  }

  selectName(name) {
    this.selectedName = name;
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
