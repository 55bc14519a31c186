// format.js — elements, times and words. All text from outside goes through textContent here.

// element('a', {class: 'link', href: '#/', onclick: f}, 'text', anotherElement)
export function element(tag, attributes = {}, ...content) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (name.startsWith('on')) node.addEventListener(name.slice(2), value);
    else node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...content.filter((part) => part !== null && part !== undefined));
  return node;
}

export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

// Only when `facts` have changed: a redraw loses the focus, a selection and a click under way.
export function redraw(node, facts, content) {
  const text = JSON.stringify(facts);
  if (node.drawn !== text) node.replaceChildren(...content());
  node.drawn = text;
}

// For commands that the user copies. It includes the sub-path of a reverse proxy.
export const serverUrl = new URL('.', location).href.slice(0, -1);

// A workload that names no application is its own.
export const applicationOf = (spec) =>
    spec.application ?? spec.service ?? spec.name.replace(/\.next$/, '');
export const applicationAddress = (name) => `#/application/${encodeURIComponent(name)}`;
export const workloadAddress = (name, tab) =>
    `#/workload/${encodeURIComponent(name)}${tab ? `/${tab}` : ''}`;
// A key is a child named SERVICE/KEY.
export function childAddress(name, tab) {
  const [, service, key] = /^([^/]*)\/(.*)$/s.exec(name) ?? [];
  const path = key ? `key/${service}/${encodeURIComponent(key)}` : `child/${encodeURIComponent(name)}`;
  return `#/${path}${tab ? `/${tab}` : ''}`;
}
export const isAsleep = (child) => Boolean(child.key) && child.state === 'stopped';
export const nodeAddress = (name) => `#/node/${encodeURIComponent(name)}`;
export const childLink = (name, tab) => element('a', {href: childAddress(name, tab)}, name);
export const workloadLink = (name) => element('a', {href: workloadAddress(name)}, name);

export const smallButton = (action, label, onclick, attributes = {}) => element('button',
    {type: 'button', class: 'button small', 'data-action': action, onclick, ...attributes}, label);

// `id` is that of one of the cluster's servers.
export const serverName = (cluster, id) =>
    cluster?.servers.find((server) => String(server.id) === String(id))?.machine ?? `server ${id}`;

export const tag = (text) => (text ? element('span', {class: 'tag'}, text) : null);

// Only a hash is shortened, because the field may also hold a tag or a version.
const shortCommit = (commit) => (/^[0-9a-f]+$/.test(commit) ? commit.slice(0, 8) : commit);

export const commitElement = (commit) =>
    (commit ? element('span', {class: 'label', title: commit}, shortCommit(commit)) : null);

export const releaseText = ({number, git_sha}) =>
    `release ${number}${git_sha ? ` (commit ${shortCommit(git_sha)})` : ''}`;

// Gives `node` the colour of a release. Steps of the golden ratio keep nearby numbers apart, and the
// range leaves out the colours of warnings and errors.
export function paintRelease(node, number) {
  if (number) node.style.setProperty('--hue', String(Math.round(100 + (number * 0.618 % 1) * 200)));
  return node;
}

// `label` is a ReleaseLabel of the API, or null.
export function releaseLink(label) {
  if (!label) return '–';
  const {application, number, git_sha, message} = label;
  const href = `${applicationAddress(application)}/releases`;
  const link = element('a', {class: 'release-link', href, title: message}, `release ${number} `,
      commitElement(git_sha));
  return paintRelease(link, number);
}

// A small table; `rows` are lists of cells.
export function tableElement(headings, rows) {
  const row = (tag, cells) => element('tr', {}, ...cells.map((cell) => element(tag, {}, cell)));
  return element('table', {class: 'list'}, element('thead', {}, row('th', headings)),
      element('tbody', {}, ...rows.map((cells) => row('td', cells))));
}

const numbers = new Intl.NumberFormat('en');
export const formatNumber = (number) => numbers.format(number);

export function formatBytes(bytes) {
  if (bytes >= 2 ** 30) return `${formatNumber(Math.floor(bytes / 2 ** 30 * 100) / 100)}\u00a0GiB`;
  const mebibytes = bytes / 2 ** 20;
  return `${mebibytes < 10 ? Math.floor(mebibytes * 10) / 10 : Math.floor(mebibytes)}\u00a0MiB`;
}

export function formatSize(bytes) {
  if (bytes < 1024) return plural(bytes, 'byte');
  return bytes < 2 ** 20 ? `${formatNumber(Math.floor(bytes / 1024))}\u00a0KiB` : formatBytes(bytes);
}

export const formatCores = (millis) =>
    `${formatNumber(millis / 1000)}\u00a0${millis === 1000 ? 'core' : 'cores'}`;

export function plural(count, one, many = one + 's') {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}

// The servers' clock minus this machine's, from their Date header; small differences are not worth
// a correction.
let clockOffsetMs = 0;
export function syncClock(dateHeader) {
  const offset = Date.parse(dateHeader ?? '') - Date.now();
  if (Number.isFinite(offset)) clockOffsetMs = Math.abs(offset) > 3000 ? offset : 0;
}
export const serverNow = () => Date.now() + clockOffsetMs;

// "850 ms", "12 s", "3 min", "5 h 10 min", "4 d": two units at most, not broken between a number
// and its unit.
export function formatDuration(milliseconds) {
  const unit = (count, name) => `${count}\u00a0${name}`;
  const two = (count, name, rest, restName) =>
      unit(count, name) + (rest ? ` ${unit(rest, restName)}` : '');
  if (milliseconds < 1000)
    return unit(Math.max(0, Math.round(milliseconds)), milliseconds > 0 ? 'ms' : 's');
  const seconds = Math.floor(milliseconds / 1000);
  if (seconds < 60) return unit(seconds, 's');
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return two(minutes, 'min', minutes < 10 ? seconds % 60 : 0, 's');
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return two(hours, 'h', minutes % 60, 'min');
  const days = Math.floor(hours / 24);
  return two(days, 'd', days < 10 ? hours % 24 : 0, 'h');
}

// How long ago, or in how long, to the second: nobody needs the milliseconds of a past moment.
export function formatAge(time) {
  const age = serverNow() - Date.parse(time);
  if (!Number.isFinite(age)) return '';
  if (age < -1000) return `in ${formatDuration(-age)}`;
  return age < 1000 ? 'now' : formatDuration(age);
}

export const formatAgo = (time) => {
  const age = formatAge(time);
  return age === 'now' || age === '' || age.startsWith('in ') ? age : `${age} ago`;
};

// A <time> that ages with the clock; see tickTimes.
export function timeElement(time, format = formatAgo) {
  if (!time) return document.createTextNode('–');
  const node = element('time', {datetime: time, title: absoluteTime(time)}, format(time));
  node.formatTime = format;
  return node;
}

export function absoluteTime(time) {
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? '' : `${date.toLocaleString()} (${time})`;
}

// "2027-01-09 21:38:11", in this machine's time zone.
export const dateTime = (time) => new Date(time).toLocaleString('sv-SE');

export function clockTime(time) {
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? '' : date.toLocaleTimeString('en-GB');
}

export function tickTimes(root = document) {
  for (const node of root.querySelectorAll('time')) {
    if (node.formatTime) setText(node, node.formatTime(node.dateTime));
  }
}

// The visual class of each state: good, busy (on its way), quiet (as requested), warn, bad.
const levels = {
  running: 'good',
  starting: 'busy',
  stopping: 'busy',
  pending: 'warn',
  stopped: 'quiet',
  completed: 'quiet',
  scheduled: 'quiet',
  backoff: 'warn',
  failed: 'bad',
  lost: 'bad',
  unknown: 'warn',
  ready: 'good',
  silent: 'warn',
  draining: 'busy',
  drained: 'quiet',
  leaving: 'busy',
  left: 'quiet',
  'rolling out': 'busy',
  'rolling back': 'warn',
  'rolled back': 'warn',
  paused: 'warn',
  'awaits promotion': 'warn',
  succeeded: 'good',
  'in progress': 'busy',
  ran: 'good',
  missed: 'warn',
  updating: 'busy',
  degraded: 'warn',
  down: 'bad',
  'not tried': 'warn',
  mixed: 'warn',
};
export const stateLevel = (state) => levels[state] ?? 'quiet';

export function stateElement(state) {
  return element(
      'span', {class: 'state', 'data-level': stateLevel(state), 'data-state': state}, state || '–');
}

// As a shell would take it, so that it can be copied and tried.
export function commandText(words) {
  const quote = (word) =>
      (/^[A-Za-z0-9_@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll('\'', `'\\''`)}'`);
  return (words ?? []).map(quote).join(' ');
}

export function describeExit(exit) {
  if (!exit) return '';
  if (exit.oom) return 'out of memory';
  if (exit.signal) return exit.signal;
  return exit.code === null || exit.code === undefined ? '' : `exit code ${exit.code}`;
}

// What to print in the reason column: the server's words, or else what is known.
export function reasonOf(child) {
  if (child.reason) return child.reason;
  if (child.status_text) return child.status_text;
  if (child.state === 'running' || child.state === 'starting') return '';
  return child.last_exit ? `last: ${describeExit(child.last_exit)}` : '';
}

// The parameters of a key, as "name=value".
export const parameterTexts = ({parameters}) =>
    Object.entries(parameters ?? {}).map(([name, value]) => `${name}=${value}`);
export const parameterRows = (key) => parameterTexts(key).map((text) => ['Parameter', text]);

// A command to copy.
export function commandLine(text) {
  const button = element('button', {
    type: 'button',
    class: 'button small',
    onclick: async () => {
      try {
        await navigator.clipboard.writeText(text);
        setText(button, 'Copied');
      } catch {
        setText(
            button, 'Select it'); // no clipboard on a page without TLS; the text can be selected
        getSelection().selectAllChildren(button.previousSibling);
      }
      setTimeout(() => setText(button, 'Copy'), 2000);
    }
  },
      'Copy');
  return element('div', {class: 'command-line'}, element('code', {}, text), button);
}
