// drawer.js — the panel at the right that shows a child, node or workload: head, tabs and focus.

import {element, redraw, setText, stateElement, tickTimes} from './format.js';

// A subclass draws into `parts.panel` in refresh(), and may override enterTab() and leaveTab().
// All drawers share one element, so at most one is open.
export class Drawer {
  name = '';
  tab = '';
  parts = {};
  #kind;
  #tabs;
  #requestClose;
  #drawer = document.getElementById('drawer');
  #returnFocus = null;

  // Its address is #/KIND/NAME[/TAB]. `tabs` maps ids to labels; the first is the default.
  constructor(kind, tabs, requestClose) {
    this.#kind = kind;
    this.#tabs = tabs;
    this.#requestClose = requestClose;
  }

  get isOpen() {
    return this.name !== '';
  }

  get title() {
    return this.name;
  }

  hasTab(id) {
    return Object.hasOwn(this.#tabs, id);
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
    this.#drawer.hidden = false;
    this.#drawer.dataset.kind = this.#kind;
    document.body.toggleAttribute('data-drawer', true);
    this.#showTab();
    this.refresh();
    if (!before) this.#drawer.querySelector('#drawer-title').focus({preventScroll: true});
  }

  close() {
    if (!this.isOpen) return;
    this.leaveTab();
    this.name = '';
    this.#drawer.hidden = true;
    this.#drawer.replaceChildren();
    document.body.removeAttribute('data-drawer');
    if (this.#returnFocus?.isConnected) this.#returnFocus.focus({preventScroll: true});
    this.#returnFocus = null;
  }

  enterTab() {}

  leaveTab() {}

  refresh() {}

  addEvents() {}

  tick() {
    if (this.isOpen) tickTimes(this.#drawer);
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
    const path = `#/${this.#kind}/${encodeURIComponent(this.name)}`;
    const link = ([id, label], at) => element('a', {
      href: at === 0 ? path : `${path}/${id}`,
      role: 'tab',
      'data-tab': id,
      id: `tab-${id}`,
      'aria-controls': 'drawer-panel'
    },
        label);
    this.parts = {
      state: element('span', {class: 'drawer-state'}),
      reason: element('p', {class: 'drawer-reason'}),
      buttons: element('div', {class: 'drawer-buttons'}),
      panel: element(
          'div', {class: 'drawer-panel', id: 'drawer-panel', role: 'tabpanel', tabindex: '-1'}),
      tabs: element('div', {class: 'tabs', role: 'tablist', 'aria-label': this.title},
          ...Object.entries(this.#tabs).map(link)),
    };
    const close = element('button', {
      type: 'button',
      class: 'icon-button',
      'aria-label': 'Close',
      'aria-keyshortcuts': 'Escape',
      title: 'Close (Esc)',
      onclick: this.#requestClose
    },
        '×');
    this.#drawer.replaceChildren(
        element('header', {class: 'drawer-head'},
            element('div', {class: 'drawer-line'},
                element('h2', {id: 'drawer-title', tabindex: '-1'}, this.title), this.parts.state,
                close),
            element('p', {class: 'drawer-away'}, 'Out of date: the server is not responding.'),
            this.parts.reason, this.parts.buttons),
        this.parts.tabs, this.parts.panel);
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
