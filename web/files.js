// files.js — the saved files of a child: their versions, each of which can be downloaded or restored.

import {may} from './access.js';
import {childPath, errorOf, read, request, send} from './api.js';
import {confirmAction, perform} from './dialogs.js';
import {fieldItems} from './page.js';
import {element, formatBytes, formatNumber, plural, redraw, tableElement, timeElement} from './format.js';

const poll_ms = 2000; // a save has no event
const transfer_ms = 3600000;
const origins = {
  save: 'saved',
  upload: 'uploaded',
  copy: 'copied',
  restore: 'restored',
  deletion: 'deleted'
};

function formatSize(bytes) {
  if (bytes < 1024) return plural(bytes, 'byte');
  return bytes < 2 ** 20 ? `${formatNumber(Math.floor(bytes / 1024))}\u00a0KiB`
                         : formatBytes(bytes);
}

// A plain link would lack the session's header. It would also keep an interrupted archive.
async function download(name, number) {
  const path = `${childPath(name)}/files?version=${number}`;
  const response = await send(path, {timeoutMs: transfer_ms});
  if (!response.ok) throw await errorOf(response);
  const href = URL.createObjectURL(await response.blob());
  element('a', {href, download: `${name.replaceAll('/', '-')}-${number}.tar.zst`}).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

function downloadButton(name, number) {
  const onclick = () => perform(() => download(name, number), `Version ${number} was downloaded.`);
  return element('button', {
    type: 'button',
    class: 'button small',
    'data-action': 'download-files',
    'aria-label': `Download version ${number}`,
    onclick
  },
      'Download');
}

async function restore(name, {number, saved_at}) {
  const path = `${childPath(name)}/restore`;
  const body = {version: number};
  const confirmed = await confirmAction({
    title: `Restore version ${number} of ${name}?`,
    text: `Its files and stored state return to what they were at ` +
        `${new Date(saved_at).toLocaleString()}. The current ones are kept as a version, and a ` +
        'running process is restarted.',
    confirm: 'Restore',
    danger: true,
    dryRun: () => request('POST', `${path}?dry_run`, {body})
  });
  if (!confirmed) return;
  await perform(
      () => request('POST', `${path}?wait`, {body, timeoutMs: transfer_ms}),
      `Version ${number} was restored.`);
}

function restoreButton(name, version) {
  return element('button', {
    type: 'button',
    class: 'button small',
    'data-action': 'restore-files',
    'aria-label': `Restore version ${version.number}`,
    onclick: () => restore(name, version)
  },
      'Restore…');
}

function content(child) {
  const {versions, error, unsaved_on} = child.files;
  const [newest] = versions;
  const facts = element('dl', {class: 'fields'}, ...fieldItems([
    newest && ['Size', formatSize(newest.size_bytes)],
    ['Last save', newest ? timeElement(newest.saved_at) : 'nothing has been saved yet'],
    error && ['Save error', element('span', {class: 'files-error'}, error)],
    unsaved_on && ['Unsaved changes', `only on ${unsaved_on}`],
  ]));
  const cells = (version) => [String(version.number),
      timeElement(version.saved_at),
      formatSize(version.size_bytes),
      version.state_bytes ? formatSize(version.state_bytes) : 'none',
      (origins[version.origin] ?? version.origin) + version.checkpoint_of.map((release) => `, before release ${release}`).join(''),
      element('div', {class: 'page-buttons'},
          may('operate', child) ? downloadButton(child.name, version.number) : null,
          may('deploy', child) ? restoreButton(child.name, version) : null),
  ];
  const headings = ['Version', 'Saved', 'Files', 'State', 'Origin', 'Actions'];
  return [
    element('h3', {}, 'Files'), facts, newest ? tableElement(headings, versions.map(cells)) : ''
  ];
}

export class FilesView {
  node = element('section', {class: 'files-view'});
  #name = null; // of the child that is polled
  #newest = null; // the responses to earlier requests are ignored
  #timer = 0;

  // With null, it shows nothing and stops polling.
  watch(name) {
    if (name === this.#name) return;
    clearTimeout(this.#timer);
    this.#name = name;
    this.#newest = null;
    redraw(this.node, null, () => []);
    if (name !== null) this.#load();
  }

  async #load() {
    const asked = read(childPath(this.#name)).catch(() => ({}));
    this.#newest = asked;
    const {body} = await asked;
    if (asked !== this.#newest) return;
    this.#timer = setTimeout(() => this.#load(), poll_ms);
    if (body?.files) redraw(this.node, body.files, () => content(body));
  }
}
