// editor.js — edits a manifest, shows the server's plan for it, and applies exactly that plan.

import {act, applicationPath, read, readText, servicePath} from './api.js';
import {confirmAction, toast} from './dialogs.js';
import {Page} from './page.js';
import {element, workloadAddress} from './format.js';
import {planList} from './plan.js';

const template = `name: hello
count: 2
command: [/bin/sh, -c, 'while :; do date; sleep 5; done']
`;

// Edits that were not applied yet, as {original, text} by name. They may contain secrets, so they
// are kept only in memory.
const drafts = new Map();

async function isInProgress({application, number}) {
  const {release} = (await read(applicationPath(application))).body;
  return release?.number === number && release.status === 'in_progress';
}

// Without `release`, the export would leave out a release that awaits its promotion.
async function currentManifest(name) {
  if (!name) return template;
  const {release} = (await read(servicePath(name))).body;
  const query = new URLSearchParams({name, format: 'yaml'});
  if (release && await isInProgress(release)) query.set('release', release.number);
  return readText(`v1/export?${query}`);
}

export class Editor {
  #name;
  #original = '';
  #errors = element('ul', {class: 'editor-errors'});
  #text = element('textarea', {
    'aria-label': 'Manifest in YAML',
    spellcheck: 'false',
    autocapitalize: 'off',
    autocomplete: 'off',
    wrap: 'off',
    oninput: () => drafts.set(this.#name, {original: this.#original, text: this.#text.value})
  });

  // `name` is '' for a new workload.
  constructor(name, writable) {
    this.#name = name;
    this.#text.readOnly = !writable;
    const buttons = element('div', {class: 'page-buttons', hidden: !writable},
        this.#button('review', 'Review the plan…', 'button primary', () => this.#review()),
        this.#button('discard', 'Discard changes', 'button', () => this.#discard()));
    this.node = element('fieldset', {class: 'editor'}, this.#text,
        element('div', {role: 'alert'}, this.#errors), buttons);
    this.#attempt(() => this.#load());
  }

  #button(action, label, style, work) {
    const onclick = ({target}) => this.#attempt(work).then(() => target.focus());
    return element('button', {type: 'button', class: style, 'data-action': action, onclick}, label);
  }

  // The editor is locked during `work`, so the text that is applied is the text that is shown.
  async #attempt(work) {
    this.node.disabled = true;
    this.#errors.replaceChildren();
    try {
      await work();
    } catch ({problem, message}) {
      const errors = problem?.errors?.length ? problem.errors : [{detail: message}];
      this.#errors.append(...errors.map((error) => this.#errorItem(error)));
    }
    this.node.disabled = false;
  }

  #errorItem({line, detail}) {
    if (!line) return element('li', {}, detail);
    const onclick = () => {
      const lines = this.#text.value.split('\n').slice(0, line);
      const end = lines.join('\n').length;
      this.#text.setSelectionRange(end - lines.at(-1).length, end);
      this.#text.focus();
    };
    const link = element('button', {type: 'button', class: 'link', onclick}, `Line ${line}`);
    return element('li', {}, link, `: ${detail}`);
  }

  async #load() {
    const draft = drafts.get(this.#name);
    this.#original = draft?.original ?? await currentManifest(this.#name);
    this.#text.value = draft?.text ?? this.#original;
  }

  #discard() {
    drafts.delete(this.#name);
    return this.#load();
  }

  async #review() {
    const manifest = this.#text.value;
    const response = await act('v1/apply?dry_run', manifest);
    const {plan, changed} = response.body;
    if (!changed) {
      toast('The manifest changes nothing.');
      return;
    }
    // This finds the changes of others up to the dry run, and `if_plan` finds those after it.
    const overwrites = await currentManifest(this.#name) !== this.#original;
    const confirmed = await confirmAction({
      title: overwrites ? `${this.#name} has changed since you opened it` : 'Apply this plan?',
      text: overwrites ? 'Your text lacks those changes, so this plan may undo them. To start ' +
              'from the current spec, cancel and discard your changes.'
                       : '',
      confirm: overwrites ? 'Overwrite' : 'Apply',
      danger: overwrites || plan.some(({action}) => action === 'delete'),
      dryRun: async () => response,
      describe: planList
    });
    if (!confirmed) return;
    const {rollout} = (await act(`v1/apply${confirmed.query}`, manifest)).body;
    drafts.delete(this.#name);
    toast(rollout ? `The rollout ${rollout} has begun.` : 'The manifest was applied.');
    location.hash = plan.length === 1 ? workloadAddress(plan[0].name) : '#/';
  }
}

// The page #/new/workload.
export class NewWorkloadPage extends Page {
  constructor() {
    super('new', {spec: 'Manifest'});
  }

  get title() {
    return 'New workload';
  }

  enterTab() {
    this.parts.panel.append(new Editor('', true).node);
  }
}
