// access.js — the token, and what it allows. Only this module holds it: no cookie, no storage.
// A reload forgets it, together with all that it has shown.

import {element, setText} from './format.js';

// Each includes those before it. The rights `call`, `metrics` and `backup` allow nothing on this
// page.
const rights = ['read', 'operate', 'deploy', 'admin'];
let rules = [];
let signedIn = null;

// The headers for a request. The first call asks the user for a token, if the server wants one.
export function credentials() {
  signedIn ??= signIn().catch((error) => {
    signedIn = null;
    throw error;
  });
  return signedIn;
}

export function signOut(why = '') {
  history.replaceState({why}, '');
  location.reload();
}

// Whether to offer an action on `child` (or a service), or else on the cluster. The server decides
// again.
export function may(right, child = null) {
  return rules.some(
      (rule) => rights.indexOf(rule.right) >= rights.indexOf(right) && covers(rule.scope, child));
}

function covers(scope, child) {
  const [kind, value] = scope.split(':');
  if (kind === 'all' || !child) return kind === 'all';
  if (kind === 'supervisor') return child.spec.supervisor === value;
  if (kind === 'group') return (child.groups ?? child.spec.groups ?? []).includes(value);
  return kind === 'prefix' && child.spec.name.startsWith(value);
}

async function signIn() {
  const headers = {};
  for (;;) {
    const response = await fetch(
        'v1/tokens/self', {headers, cache: 'no-store', signal: AbortSignal.timeout(10000)});
    const body = await response.json();
    if (response.ok && body.rules.some((rule) => rights.includes(rule.right))) {
      show(body);
      return headers;
    }
    if (!headers.Authorization && response.status >= 500) throw new Error(body.detail);
    const why = headers.Authorization ? body.detail ?? 'This token lacks the “read” right.'
                                      : history.state?.why;
    headers.Authorization = `Bearer ${await promptForToken(why ?? '')}`;
  }
}

function promptForToken(why) {
  const dialog = document.getElementById('dialog');
  const input = element('input',
      {type: 'password', id: 'token', required: '', pattern: ' *[!-~]+ *', autocomplete: 'off'});
  const form = element('form', {method: 'dialog'},
      element('h2', {id: 'dialog-title'}, 'This cluster requires a token'),
      element('p', {id: 'dialog-text'},
          'The token is kept until you close or reload this tab. An admin can create one with ',
          element('code', {}, 'brood token create'), '.'),
      element('label', {class: 'dialog-choice'}, element('span', {}, 'Token'), input),
      element('p', {class: 'dialog-refusal', role: 'alert'}, why),
      element('div', {class: 'dialog-buttons'},
          element('button', {type: 'submit', value: 'yes', class: 'button primary'}, 'Sign in')));
  dialog.replaceChildren(form);
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => {
      dialog.replaceChildren();
      resolve(dialog.returnValue === 'yes' ? input.value.trim() : promptForToken(why));
    }, {once: true});
  });
}

function show(token) {
  rules = token.rules.filter((rule) => rights.includes(rule.right));
  history.replaceState(null, '');
  const reader = rules.every((rule) => rule.right === 'read');
  document.getElementById('account').hidden = !token.enforced;
  setText(document.getElementById('account-name'), token.name + (reader ? ' (read-only)' : ''));
  document.getElementById('sign-out').onclick = () => signOut();
}
