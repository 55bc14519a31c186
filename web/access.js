// access.js — signing in and out, and what the token allows. The token is exchanged for a session
// and then forgotten: see docs/design/security.md#browser-sessions.

import {applicationOf, element, setText} from './format.js';
import {fetchWithRetries} from './overload.js';

// Each includes those before it. The rights `call`, `visit`, `metrics` and `backup` allow nothing
// on this page.
const rights = ['read', 'operate', 'deploy', 'admin'];
const timeout_ms = 10000;
let rules = [];
let signedIn = null;
// A reverse proxy may serve several clusters under different paths.
const key_item = `brood-session:${new URL('.', location).pathname}`;

// Null if the browser's settings forbid it.
function storage() {
  try {
    return localStorage;
  } catch {
    return null;
  }
}

// Another tab has signed in or out.
addEventListener('storage', ({key}) => {
  if (key === key_item || key === null) location.reload();
});

const sessionHeaders = (key) => key ? {Authorization: `Session ${key}`} : {};
const ask = (method, path, headers) =>
    fetchWithRetries(path, {method, headers, signal: AbortSignal.timeout(timeout_ms)}, timeout_ms);

// The headers for a request. The first call asks the user for a token, if the server wants one.
export function credentials() {
  signedIn ??= signIn().catch((error) => {
    signedIn = null;
    throw error;
  });
  return signedIn;
}

// Reloads the page, which discards all that it has shown and checks the session again.
export function signInAgain(why = '') {
  history.replaceState({why}, '');
  location.reload();
}

// Without its key the cookie is useless, so this also works while the server is unreachable.
async function signOut() {
  storage()?.removeItem(key_item);
  await ask('DELETE', 'v1/session', await signedIn).catch(() => {});
  signInAgain();
}

// Whether to offer an action on `child` (or a service), or else on the cluster. The server decides
// again.
export function may(right, child = null) {
  return rules.some(
      (rule) => rights.indexOf(rule.right) >= rights.indexOf(right) && covers(rule.scope, child));
}

// Whether the token has the right in any scope.
export const mayAnywhere = (right) =>
    rules.some((rule) => rights.indexOf(rule.right) >= rights.indexOf(right));

function covers(scope, child) {
  const [kind, value] = scope.split(':');
  if (kind === 'all' || !child) return kind === 'all';
  if (kind === 'application') return applicationOf(child.spec) === value;
  if (kind === 'group') return (child.groups ?? child.spec.groups ?? []).includes(value);
  return kind === 'prefix' && child.spec.name.startsWith(value);
}

async function signIn() {
  let headers = sessionHeaders(storage()?.getItem(key_item));
  for (let typed = false;; typed = true) {
    const response = await ask('GET', 'v1/tokens/self', headers);
    const body = await response.json();
    if (response.ok && body.rules.some((rule) => rights.includes(rule.right))) {
      if (typed) headers = await openSession(headers) ?? headers;
      show(body);
      return headers;
    }
    if (!typed && (response.status >= 500 || response.status === 429)) throw new Error(body.detail);
    const why = headers.Authorization ? body.detail ?? 'This token lacks the “read” right.'
                                      : history.state?.why;
    headers = {Authorization: `Bearer ${await promptForToken(why ?? '')}`};
  }
}

// Returns the headers that replace those with the token, or null if the browser does not keep the
// cookie, as behind a proxy without TLS. The token then stays in memory until the next reload.
async function openSession(tokenHeaders) {
  const response = await ask('POST', 'v1/session', tokenHeaders);
  if (!response.ok) return null;
  const {key} = await response.json();
  if (!(await ask('GET', 'v1/tokens/self', sessionHeaders(key))).ok) return null;
  storage()?.setItem(key_item, key);
  return sessionHeaders(key);
}

function promptForToken(why) {
  const dialog = document.getElementById('dialog');
  const input = element('input',
      {type: 'password', id: 'token', required: '', pattern: ' *[!-~]+ *', autocomplete: 'off'});
  const form = element('form', {method: 'dialog'},
      element('h2', {id: 'dialog-title'}, 'This cluster requires a token'),
      element('p', {id: 'dialog-text'},
          'You stay signed in for up to 12 hours. An admin can create a token with ',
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
  document.getElementById('sign-out').onclick = signOut;
}
