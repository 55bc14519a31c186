// finder.js — finds keys and other children by part of a name. The server searches, and puts those
// with problems first.

import {childLink, element, formatNumber, isAsleep, plural, reasonOf, redraw, smallButton, stateElement, tableElement} from './format.js';
import {note} from './page.js';

const page_size = 50;
const filter_labels = {
  q: 'with',
  node: 'on the node',
  application: 'in the application',
  workload: 'of the workload'
};

const cells = (child) => [childLink(child.name), stateElement(isAsleep(child) ? 'asleep' : child.state),
    child.node ?? '–', formatNumber(child.restarts), isAsleep(child) ? '' : reasonOf(child)];

export class Finder {
  #store;
  #results = document.getElementById('results');
  #filters = null;
  #offset = 0;

  constructor(store) {
    this.#store = store;
  }

  // `query` is a URLSearchParams. With null, the view is hidden and costs the server nothing.
  show(query) {
    this.#filters = query &&
        Object.fromEntries([...query].filter(([name, value]) => value && Object.hasOwn(filter_labels, name)));
    if (!query) {
      this.#store.searches.watch('finder', null);
      redraw(this.#results, null, () => [note('Loading…')]);
    }
    this.#turnTo(0);
  }

  #turnTo(offset) {
    this.#offset = offset;
    this.draw();
  }

  draw() {
    if (!this.#filters) return;
    const found = this.#store.searches.watch(
        'finder', {...this.#filters, sort: 'state', offset: this.#offset, limit: page_size});
    if (!found) return;
    const {items, matches, offset, parameters, omits_sleeping_keys: isPartial} = found;
    const conditions = Object.entries(filter_labels)
                           .filter(([name]) => parameters[name])
                           .map(([name, label]) => ` ${label} “${parameters[name]}”`);
    const summary = plural(matches, 'match', 'matches') + conditions.join('') +
        (isPartial ? '. Some sleeping keys were not searched; the tab Keys of a service searches all.' : '');
    const turn = (label, to, disabled) =>
        smallButton(label.toLowerCase(), label, () => this.#turnTo(to), {disabled});
    const pager = () => [turn('Previous', offset - page_size, offset === 0),
        turn('Next', offset + page_size, offset + page_size >= matches)];
    redraw(this.#results, [items, summary, offset], () => [
      element('div', {class: 'tool-line'}, element('p', {role: 'status'}, summary),
          ...(offset > 0 || matches > page_size ? pager() : [])),
      items.length > 0 ? tableElement(['Name', 'State', 'Node', 'Restarts', 'Reason'], items.map(cells))
                       : note('Try a shorter part of the name.')
    ]);
  }
}
