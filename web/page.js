// page.js — the page of one application, workload, child or node: its head, tabs and focus.

import {element, redraw, setText, stateElement, tickTimes} from './format.js';

export const home = ['Applications', '#/'];

// A subclass draws into `parts.panel` in refresh(), and may override enterTab() and leaveTab().
// All pages share one element, so at most one is open.
export class Page {
  name = '';
  tab = '';
  parts = {};
  #kind;
  #tabs;
  #page = document.getElementById('page');
  #returnFocus = null;

  // `tabs` maps ids to labels; the first is the default.
  constructor(kind, tabs) {
    this.#kind = kind;
    this.#tabs = tabs;
  }

  get isOpen() {
    return this.name !== '';
  }

  get title() {
    return this.name;
  }

  // That of a tab is followed by /TAB.
  get address() {
    return `#/${this.#kind}/${encodeURIComponent(this.name)}`;
  }

  open(name, wantedTab) {
    const ids = Object.keys(this.#tabs);
    const tab = ids.includes(wantedTab) ? wantedTab : ids[0];
    const before = this.name;
    if (before === name && this.tab === tab) return;
    if (this.isOpen) this.leaveTab();
    else this.#returnFocus = document.activeElement;
    this.name = name;
    this.tab = tab;
    if (before !== name) this.#build();
    this.#page.hidden = false;
    this.#page.dataset.kind = this.#kind;
    document.body.toggleAttribute('data-page', true);
    this.#showTab();
    this.refresh();
    if (before === name) return;
    scrollTo(0, 0);
    this.#page.querySelector('#page-title').focus({preventScroll: true});
  }

  close() {
    if (!this.isOpen) return;
    this.leaveTab();
    this.name = '';
    this.#page.hidden = true;
    this.#page.replaceChildren();
    document.body.removeAttribute('data-page');
    if (this.#returnFocus?.isConnected) this.#returnFocus.focus({preventScroll: true});
    this.#returnFocus = null;
  }

  enterTab() {}

  leaveTab() {}

  refresh() {}

  addEvents() {}

  tick() {
    if (this.isOpen) tickTimes(this.#page);
  }

  // `places` are the pages that lead here, as a list of [label, address].
  drawTrail(places) {
    redraw(this.parts.trail, places,
        () => places.map(([label, href]) => element('li', {}, element('a', {href}, label))));
  }

  // `buttons` is a list of [action, label]; `perform(action)` is called for a click.
  drawHead({state = '', reason}, buttons = [], perform = null) {
    redraw(this.parts.state, state, () => (state ? [stateElement(state)] : []));
    setText(this.parts.reason, reason ?? '');
    this.parts.reason.dataset.state = state;
    const classes = {remove: 'button danger-quiet', start: 'button primary'};
    const button = ([action, label]) => element('button', {
      type: 'button',
      class: classes[action] ?? 'button',
      'data-action': action,
      onclick: () => perform(action)
    },
        label);
    const box = this.parts.buttons;
    const focused = box.contains(document.activeElement);
    redraw(box, buttons, () => buttons.map(button));
    if (focused && !box.contains(document.activeElement)) box.firstChild?.focus();
  }

  #build() {
    const path = this.address;
    const link = ([id, label], at) => element('a', {
      href: at === 0 ? path : `${path}/${id}`,
      role: 'tab',
      'data-tab': id,
      id: `tab-${id}`,
      'aria-controls': 'page-panel'
    },
        label);
    this.parts = {
      trail: element('ol', {class: 'trail'}),
      state: element('span', {class: 'page-state'}),
      reason: element('p', {class: 'page-reason'}),
      buttons: element('div', {class: 'page-buttons'}),
      panel: element(
          'div', {class: 'page-panel', id: 'page-panel', role: 'tabpanel', tabindex: '-1'}),
      tabs: element('div', {class: 'tabs', role: 'tablist', 'aria-label': this.title},
          ...Object.entries(this.#tabs).map(link)),
    };
    this.#page.replaceChildren(
        element('nav', {'aria-label': 'Breadcrumb'}, this.parts.trail),
        element('header', {class: 'page-head'},
            element('div', {class: 'page-line'},
                element('h2', {id: 'page-title', tabindex: '-1'}, this.title), this.parts.state,
                this.parts.buttons),
            element('p', {class: 'page-away'}, 'Out of date: the server is not responding.'),
            this.parts.reason),
        this.parts.tabs, this.parts.panel);
    this.drawTrail([this.#kind === 'node' ? ['Nodes', '#/nodes'] : home]);
    this.parts.tabs.addEventListener('keydown', (event) => {
      const step = {ArrowLeft: -1, ArrowRight: 1}[event.key];
      if (!step) return;
      const links = [...this.parts.tabs.children].filter((link) => !link.hidden);
      const next =
          links[(links.indexOf(document.activeElement) + step + links.length) % links.length];
      next.focus();
      next.click();
    });
  }

  #showTab() {
    for (const link of this.parts.tabs.children) {
      const chosen = link.dataset.tab === this.tab;
      link.setAttribute('aria-selected', String(chosen));
      link.tabIndex = chosen ? 0 : -1;
    }
    this.parts.panel.setAttribute('aria-labelledby', `tab-${this.tab}`);
    this.parts.panel.dataset.tab = this.tab;
    this.parts.panel.replaceChildren();
    this.enterTab();
  }
}

// The content of a <dl class="fields">, from a list of [label, value]; other entries are left out.
export const fieldItems = (rows) => rows.filter(Boolean).flatMap(
    ([label, value]) => [element('dt', {}, label), element('dd', {}, value)]);

export const note = (text) => element('p', {class: 'empty-line'}, text);
