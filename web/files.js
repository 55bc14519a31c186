// files.js — the data of a key or another child: its versions, each of which can be browsed,
// downloaded and restored.

import {may} from './access.js';
import {childPath, download, read, request, transfer_ms} from './api.js';
import {VersionBrowser} from './browser.js';
import {confirmAction, perform} from './dialogs.js';
import {dateTime, element, formatDuration, formatSize, redraw, serverNow, smallButton, tableElement} from './format.js';
import {note} from './page.js';

const poll_ms = 2000; // a save has no event
const origins = {
  save: 'saved',
  upload: 'uploaded',
  copy: 'copied',
  restore: 'restored',
  deletion: 'deleted'
};

// `plan` is a Restore of the API.
function describeRestore({version, unchanged, gap_ms}, versions) {
  const savedAt = versions.find(({number}) => number === version)?.saved_at;
  const lines = [
    element('strong', {}, `You get version ${version}${savedAt ? `, of ${dateTime(savedAt)}` : ''}.`),
    unchanged > 0 && 'It has this data already, so nothing changes.',
    gap_ms >= 1000 && 'No version of exactly that time is kept: changes in the ' +
        `${formatDuration(gap_ms)} before it may be missing.`
  ];
  return element('div', {}, ...lines.filter(Boolean).map((line) => element('p', {}, line)));
}

export class FilesView {
  #name;
  #child = null;
  #chosen = null; // the number of a version; null follows the newest
  #isClosed = false;
  #timer = 0;
  #browser;
  #summary = element('div');
  #list = element('div', {class: 'version-list'});
  #versions = element('section', {class: 'versions'}, this.#summary, this.#list);
  #head = element('div');
  #content = element('section', {hidden: true}, this.#head);
  node = element('div', {class: 'files-view'}, this.#versions, this.#content);

  constructor(name) {
    this.#name = name;
    this.#browser = new VersionBrowser(name);
    this.#load();
  }

  close() {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  async #load() {
    const {body} = await read(childPath(this.#name)).catch(() => ({}));
    if (this.#isClosed) return;
    this.#timer = setTimeout(() => this.#load(), poll_ms);
    if (!body) return;
    this.#child = body;
    this.#draw();
  }

  #draw() {
    const {versions = [], error, unsaved_on} = this.#child.files ?? {};
    const shown = versions.find(({number}) => number === this.#chosen) ?? versions[0];
    const warn = (text) => element('p', {class: 'files-error'}, text);
    redraw(this.#summary, [Boolean(shown), error, unsaved_on], () => [
      element('div', {class: 'tool-line'}, element('h3', {}, 'Versions'),
          shown && may('deploy', this.#child)
              ? smallButton('restore-time', 'Restore by time…', () => this.#restoreByTime())
              : null),
      error ? warn(`The last save has failed: ${error}`) : '',
      unsaved_on ? warn(`Unsaved changes are only on ${unsaved_on}.`) : ''
    ]);
    redraw(this.#list, [versions, shown], () => [
      shown ? tableElement(['Version', 'Time', 'Size', 'Origin'],
                  versions.map((version) => this.#cells(version, version === shown)))
            : note('Nothing has been saved yet.')
    ]);
    this.#content.hidden = !shown;
    if (!shown) return;
    redraw(this.#head, shown.number, () => [this.#headLine(shown)]);
    if (!may('operate', this.#child)) return;
    if (!this.#browser.node.isConnected) this.#content.append(this.#browser.node);
    this.#browser.show(shown);
  }

  #cells({number, saved_at, replaced_at, size_bytes, state_bytes, origin, checkpoint_of, lost}, isShown) {
    const onclick = () => {
      this.#chosen = replaced_at ? number : null;
      this.#draw();
      this.#head.querySelector('h3').focus();
    };
    const label = {'data-version': number, 'aria-current': isShown && 'true'};
    const facts = [origins[origin] ?? origin, lost && 'damaged',
        ...checkpoint_of.map((release) => `before release ${release}`)];
    return [
      String(number),
      element('button', {type: 'button', class: 'link', onclick, ...label}, dateTime(saved_at)),
      formatSize(size_bytes + state_bytes), facts.filter(Boolean).join(', ')
    ];
  }

  #headLine({number}) {
    const save = () => perform(
        () => download(`${childPath(this.#name)}/files?version=${number}`,
            `${this.#name.replaceAll('/', '-')}-${number}.tar.zst`),
        `Version ${number} was downloaded.`);
    const restore = () => this.#restore(`to version ${number}`, [], () => ({version: number}));
    return element('div', {class: 'tool-line'},
        element('h3', {tabindex: '-1'}, `Version ${number}`),
        may('operate', this.#child)
            ? smallButton('download-files', 'Download all', save)
            : element('p', {}, 'Reading its files and state needs the right “operate”.'),
        may('deploy', this.#child) ? smallButton('restore-files', 'Restore…', restore) : null);
  }

  #restoreByTime() {
    const value = dateTime(serverNow()).replace(' ', 'T');
    const input = element('input', {type: 'datetime-local', step: 1, required: true, value});
    // The end of that second, so that the time in the list of versions selects that version.
    const wanted = () => {
      const time = Date.parse(input.value);
      if (Number.isNaN(time)) throw new Error('Enter a date and a time.');
      return {at: new Date(time + 999).toISOString()};
    };
    const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    this.#restore('to an earlier time', [[`As it was at (${zone})`, input]], wanted);
  }

  // `wanted()` returns a RestoreRequest. The server says which version that is, and exactly the
  // version that the user has confirmed is restored.
  async #restore(title, fields, wanted) {
    const path = `${childPath(this.#name)}/restore`;
    const confirmed = await confirmAction({
      title: `Restore ${this.#name} ${title}?`,
      text: 'Its files and stored state are replaced. The present ones are kept as a version, and ' +
          'a running process is restarted.',
      confirm: 'Restore',
      danger: true,
      fields,
      dryRun: async () => request('POST', `${path}?dry_run`, {body: wanted()}),
      describe: (plan) => describeRestore(plan, this.#child.files.versions)
    });
    if (!confirmed) return;
    const {version} = confirmed.body;
    const send = () => request('POST', `${path}?wait`, {body: {version}, timeoutMs: transfer_ms});
    if (await perform(send, `Version ${version} was restored.`)) this.#chosen = null;
  }
}
