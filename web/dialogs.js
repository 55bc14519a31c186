// dialogs.js — confirmations before an action, and toasts after it.

import {element} from './format.js';

// Resolves to {body} or {error}. The server refuses a request that would abort a release until that
// is confirmed, so the result then also has that refusal as its `warning`.
async function tryRequest(dryRun) {
  const attempt = (query) => dryRun(query).catch((error) => ({error}));
  const result = await attempt('?dry_run');
  if (result.error?.problem?.field !== '/abort_release') return result;
  return {...await attempt('?dry_run&abort_release'), warning: result.error.message};
}

// The query that limits the real request to what the user has seen.
function confirmedQuery(body, warning) {
  if (warning) return '?abort_release';
  return body?.plan_id ? `?if_plan=${body.plan_id}` : '';
}

// Resolves to null, or to {query, body} if the user has confirmed the request, which is possible
// only if the server accepts it. `query` is for the request, and `body` is the response to its last
// dry run. `dryRun(query)` sends the request with a query that makes it a dry run, and
// `describe(body)` makes an element of the response.
// `fields` is a list of [label, input or select] that the request depends on.
export function confirmAction({title, text, confirm, danger, fields = [], dryRun, describe}) {
  const dialog = document.getElementById('dialog');
  const cluster = document.getElementById('cluster-name').textContent;
  const go = element('button',
      {type: 'submit', value: 'yes', class: danger ? 'button danger' : 'button primary'}, confirm);
  // Not a submit button, because Enter in a field presses the first of those.
  const cancel =
      element('button', {type: 'button', class: 'button', onclick: () => dialog.close()}, 'Cancel');
  const preview = element('div', {class: 'dialog-preview', 'aria-live': 'polite', tabindex: '0'},
      element('p', {}, 'Asking the server…'));
  let newest = null; // the responses to earlier dry runs are ignored
  let reviewed; // the plan that is shown, as JSON
  let accepted = null;

  // Resolves to whether the server accepts the action, with the plan that was shown already.
  const check = async () => {
    const before = reviewed;
    go.disabled = true;
    const asked = newest = tryRequest(dryRun);
    const {body, error, warning} = await asked;
    if (asked !== newest) return false;
    preview.replaceChildren(
        error ? element('p', {class: 'dialog-refusal'}, error.message) : describe?.(body) ?? '');
    go.disabled = Boolean(error);
    if (warning) preview.prepend(element('p', {class: 'dialog-refusal'}, warning));
    go.textContent = warning ? `${confirm} and abort the release` : confirm;
    accepted = {query: confirmedQuery(body, warning), body};
    reviewed = JSON.stringify([body?.plan, body?.version, accepted.query]);
    return !error && reviewed === before;
  };
  // The dialog may have been open for long, and a rollback would then undo another release.
  const onsubmit = async (event) => {
    event.preventDefault();
    if (await check() && form.isConnected) dialog.close('yes');
    else if (!go.disabled)
      preview.prepend(element('p', {class: 'dialog-refusal'}, 'The plan has changed.'));
  };
  const choice = ([label, field]) =>
      element('label', {class: 'dialog-choice'}, element('span', {}, label), field);
  const form = element('form', {onsubmit, oninput: check}, element('h2', {id: 'dialog-title'}, title),
      element('p', {id: 'dialog-text'}, text),
      cluster ? element('p', {}, 'Cluster: ', element('strong', {}, cluster)) : null,
      ...fields.map(choice), preview, element('div', {class: 'dialog-buttons'}, cancel, go));
  dialog.replaceChildren(form);
  dialog.returnValue = '';
  dialog.showModal();
  (fields[0]?.[1] ?? cancel).focus();
  check();
  return new Promise((resolve) => {
    dialog.addEventListener(
        'close', () => resolve(dialog.returnValue === 'yes' ? accepted : null), {once: true});
  });
}

// Runs `request()`, tells the user the outcome, and resolves to whether it has succeeded. `done` is
// the message for a success, or a function that makes it from the response.
export async function perform(request, done) {
  try {
    const response = await request();
    toast(typeof done === 'function' ? done(response) : done);
    return true;
  } catch (error) {
    toast(error.message, 'bad');
    return false;
  }
}

export function toast(text, level = 'good') {
  const close = element('button',
      {type: 'button', class: 'icon-button', 'aria-label': 'Dismiss', onclick: () => box.remove()},
      '×');
  const box = element('div', {class: 'toast', 'data-level': level}, element('p', {}, text), close);
  const toasts = document.getElementById('toasts');
  toasts.append(box);
  while (toasts.children.length > 4) toasts.firstChild.remove();
  setTimeout(() => box.remove(), level === 'good' ? 4000 : 15000);
}
