// browser.js — what is in one version: its files, one directory at a time, and its stored state.
// A tenant's program has written both, so they are only ever shown as text.

import {childPath, download, read, readText} from './api.js';
import {perform} from './dialogs.js';
import {element, formatSize, setText, smallButton, tableElement} from './format.js';
import {note} from './page.js';

const page_size = 100;

// These characters could hide a part of a name, or reverse it.
const escapeControls = (text) => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

const linkButton = (label, onclick, attributes = {}) =>
    element('button', {type: 'button', class: 'link', onclick, ...attributes}, label);

export class VersionBrowser {
  #path;
  #version = null;
  #directory = []; // the names on the way from the top
  #cursors = ['']; // of the pages up to the one that is shown
  #listed = null; // the request for that page; the responses to earlier ones are ignored
  #stateAsked = null; // likewise
  #files = element('div', {class: 'version-files', tabindex: '-1'});
  #state = element('pre', {class: 'json version-state', tabindex: '0'});
  node = element('div', {}, element('h4', {}, 'Files'), this.#files,
      element('h4', {}, 'Stored state'), this.#state);

  constructor(name) {
    this.#path = childPath(name);
  }

  // `version` is a Version of the API. The directory stays open, so that versions can be compared.
  show(version) {
    const isOther = version.number !== this.#version?.number;
    this.#version = version;
    if (isOther) {
      setText(this.#state, 'Loading…');
      this.#open(this.#directory);
    }
    // The state of the newest version can still change.
    if (isOther || !version.replaced_at) this.#loadState();
  }

  // As text, because JavaScript would round large numbers.
  async #loadState() {
    const {number, state_bytes} = this.#version;
    const asked = this.#stateAsked = state_bytes > 0
        ? readText(`${this.#path}/state?version=${number}&pretty`).catch((error) => error.message)
        : 'There is none.';
    const text = await asked;
    if (asked === this.#stateAsked)
      setText(this.#state, text.trimEnd().split('\n').map(escapeControls).join('\n'));
  }

  #filePath(names) {
    const path = encodeURIComponent(names.join('/'));
    return `${this.#path}/files?version=${this.#version.number}&path=${path}`;
  }

  async #open(directory, cursors = ['']) {
    this.#directory = directory;
    this.#cursors = cursors;
    if (this.#files.contains(document.activeElement)) this.#files.focus({preventScroll: true});
    this.#draw(note('Loading…'));
    const cursor = cursors.at(-1) && `&cursor=${encodeURIComponent(cursors.at(-1))}`;
    const asked = this.#listed =
        read(`${this.#filePath(directory)}&list&limit=${page_size}${cursor}`, {timeoutMs: 60000})
            .catch((error) => ({error}));
    const {body, error} = await asked;
    if (asked === this.#listed) this.#draw(...(error ? [note(error.message)] : this.#listing(body)));
  }

  #draw(...content) {
    const directory = this.#directory;
    const step = (name, depth) =>
        element('li', {}, linkButton(escapeControls(name), () => this.#open(directory.slice(0, depth))));
    const trail = element('ol', {class: 'trail'}, ...['Top', ...directory].map(step));
    this.#files.replaceChildren(directory.length > 0 ? trail : '', ...content);
  }

  #listing({items, next_cursor}) {
    const cursors = this.#cursors;
    const turn = (label, to, disabled) =>
        smallButton(label.toLowerCase(), label, () => this.#open(this.#directory, to), {disabled});
    const pager = element('div', {class: 'tool-line'}, element('span', {}, `Page ${cursors.length}`),
        turn('Previous', cursors.slice(0, -1), cursors.length === 1),
        turn('Next', [...cursors, next_cursor], !next_cursor));
    return [
      next_cursor || cursors.length > 1 ? pager : '',
      items.length > 0 ? tableElement(['Name', 'Size'], items.map((item) => this.#cells(item)))
                       : note('There are no files.')
    ];
  }

  #cells({name, kind, size_bytes, target}) {
    const names = [...this.#directory, name];
    const shown = escapeControls(name);
    if (kind === 'directory') return [linkButton(`${shown}/`, () => this.#open(names)), ''];
    if (kind !== 'file') return [target ? `${shown} → ${escapeControls(target)}` : shown, kind];
    const save = () => perform(() => download(this.#filePath(names), name), `${shown} was downloaded.`);
    return [linkButton(shown, save, {'aria-label': `Download ${shown}`}), formatSize(size_bytes)];
  }
}
