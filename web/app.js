// app.js — the dashboard: joins the store, the views, the address bar and the keyboard.

import {may, mayAnywhere} from './access.js';
import {act, applicationPath, childPath, machinePath, nodePath, read, remove, servicePath} from './api.js';
import {ApplicationPage, ApplicationsView} from './applications.js';
import {ChildPage} from './child.js';
import {ClusterView, updateList} from './cluster.js';
import {confirmAction, perform} from './dialogs.js';
import {NewWorkloadPage} from './editor.js';
import {EventsView} from './events.js';
import {Finder} from './finder.js';
import {clockTime, element, formatDuration, formatNumber, plural, serverName, serverNow, setText} from './format.js';
import {drawJobs, tickJobs} from './jobs.js';
import {NodePage} from './node.js';
import {sentenceList} from './plan.js';
import {countOf, findProblems, healthOf, nodesFact} from './problems.js';
import {rollBack} from './releases.js';
import {RolloutsView} from './rollouts.js';
import {serviceAction} from './services.js';
import {Store} from './store.js';
import {WorkloadPage} from './workload.js';

const views = ['applications', 'rollouts', 'jobs', 'search', 'nodes', 'events'];
const store = new Store();
const search = document.getElementById('search');
let newestEvent = null;
let viewAddress = '#/'; // of the list from which a page was opened

const finder = new Finder(store);
const cluster = new ClusterView(store, {node: nodeAction});
const applications = new ApplicationsView(store);
const events = new EventsView(store);
const rollouts = new RolloutsView(store, () => page.refresh());
const pages = {
  application: new ApplicationPage(store, rollouts),
  child: new ChildPage(store, {child: childAction}),
  node: new NodePage(store, {node: nodeAction}),
  workload: new WorkloadPage(store, rollouts),
  new: new NewWorkloadPage(),
};
let page = pages.child; // the one that is open, if any is

// ---- the address bar: #/VIEW, #/search?q=…&node=…&application=…&workload=…, #/new/workload,
// #/key/SERVICE/KEY[/TAB], and #/KIND/NAME[/TAB] for an application, workload, child or node.

function markNavigation(view) {
  for (const link of document.querySelectorAll('#views a')) {
    if (link.dataset.view === view) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
}

function openPage(kind, name, tab) {
  if (page !== pages[kind]) page.close();
  page = pages[kind];
  page.open(name, tab);
  finder.show(null);
  markNavigation(kind === 'node' ? 'nodes' : 'applications');
}

function openView(view, query) {
  page.close();
  document.body.dataset.view = view;
  markNavigation(view);
  viewAddress = location.hash;
  const wanted = view === 'search' ? new URLSearchParams(query) : null;
  search.value = wanted?.get('q') ?? '';
  finder.show(wanted);
}

function followAddress() {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const [place, name, ...rest] = path.split('/').map(decode);
  if (place === 'key' && rest[0]) openPage('child', `${name}/${rest[0]}`, rest[1]);
  else if (Object.hasOwn(pages, place) && name) openPage(place, name, rest[0]);
  else openView(views.includes(place) ? place : 'applications', query);
  applications.setVisible(!page.isOpen && document.body.dataset.view === 'applications');
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

// ---- actions: confirm the dangerous ones, then show the server's response

const confirmations = {
  stop: (name) => ({
    title: `Stop ${name}?`,
    confirm: 'Stop',
    danger: true,
    text: 'Its process receives its stop signal, and is killed if it does not exit in time. ' +
        (name.includes('/') ? 'The next request wakes the key.'
                            : 'It stays stopped until it is started again.')
  }),
  restart: (name) => ({
    title: `Restart ${name}?`,
    confirm: 'Restart',
    text: 'It is stopped, and started again once all of its processes have exited.'
  }),
  remove: (name) => ({
    title: `Remove ${name}?`,
    confirm: 'Remove',
    danger: true,
    text: 'The child is stopped, and its name and spec are deleted. ' +
        `If a manifest has deployed it, you can roll this back for ${
            formatDuration(store.cluster.retention_ms)}.`
  }),
};

// A single child from a manifest has an update policy. If its workload cannot be read, the request
// for the child reports why.
async function restartsByRollout(name) {
  const {desired, spec} = store.children.get(name) ?? {};
  if (desired !== 'running' || spec.service) return false;
  return read(servicePath(name)).then(({body}) => body.deployed, () => false);
}

async function childAction(kind, name) {
  if (kind === 'restart' && (await restartsByRollout(name))) return serviceAction(kind, {name});
  let body = () => undefined;
  const send = (query = '') =>
      (kind === 'remove' ? remove(childPath(name) + query)
                         : act(`${childPath(name)}/${kind}${query}`, body()));
  let confirmed = {query: ''};
  if (kind === 'move') {
    const {node: here, binding} = store.children.get(name) ?? {};
    const nodes = store.nodes.filter((node) => (node.name !== here || binding?.waits) &&
            node.state === 'ready' && node.eligible !== false);
    const field = element('select', {}, element('option', {value: ''}, 'any other node'),
        ...nodes.map((node) => element('option', {}, node.name)));
    body = () => ({node: field.value || undefined, rebind: Boolean(binding)});
    confirmed = await confirmAction({
      title: `Move ${name}?`,
      confirm: binding ? 'Move without its data' : 'Move',
      danger: Boolean(binding),
      text: binding ? `It is bound to its data on ${binding.node}, and brood does not ` +
              'move data. It will start with the data that is on the chosen node, if any.'
                    : `It is stopped on ${here ?? 'its node'}, then started on the other ` +
              'node under the same name.',
      fields: [['To', field]],
      dryRun: send
    });
  } else if (confirmations[kind]) {
    confirmed = await confirmAction({...confirmations[kind](name), dryRun: send});
  }
  if (!confirmed) return;
  const participles =
      {start: 'started', stop: 'stopped', restart: 'restarted', reload: 'reloaded', move: 'moved'};
  const outcomes = {
    dismiss: `The failure of ${name} is dismissed.`,
    trigger: `${name} was triggered.`,
    pause: `${name} is paused.`,
    resume: `${name} is resumed.`
  };
  const done = outcomes[kind] ?? `${name} is being ${participles[kind] ?? 'removed'}.`;
  if (await perform(() => send(confirmed.query), done)) store.searches.refresh();
}

const drain_effects = {
  move: 'moves to another node',
  stop: 'is stopped',
  finish: 'is left to finish',
  remove: 'is removed',
  blocked: 'cannot leave'
};

function describeDrain({steps, blocked, data_left_behind}) {
  const line = ({name, action, reason}) =>
      `${name} ${drain_effects[action]}${reason ? `: ${reason}` : ''}`;
  return sentenceList(
      [blocked && 'The node will not become empty.', data_left_behind, ...steps.map(line)]);
}

const node_actions = {
  cordon: {done: 'accepts no new children'},
  uncordon: {done: 'accepts children again'},
  drain: {
    done: 'is draining',
    question: (node) => ({
      title: `Drain ${node.name}?`,
      confirm: 'Drain',
      text: 'The node accepts no children until it is uncordoned.',
      describe: describeDrain
    })
  },
  'confirm-dead': {
    done: 'is confirmed dead',
    question: (node) => ({
      title: `Is ${node.name} dead?`,
      confirm: 'It is dead',
      text: 'Confirm only if the machine is off or none of its children is running. The ' +
          'children start on other nodes at once, so a child that is still running would run twice.'
    })
  },
  forget: {
    done: 'is forgotten',
    question: (node) => ({
      title: `Forget ${node.name}?`,
      confirm: 'Forget',
      describe: (body) => sentenceList([body?.data_left_behind]),
      text: 'The node is removed from the list. An agent with this name can register again.'
    })
  },
  remove: {
    done: 'is being removed',
    question: (node) => ({
      title: `Remove the machine ${node.name}?`,
      confirm: 'Remove',
      text: 'Its children move, its certificate is revoked, and bound data stays behind. If it ' +
          'is or was a server, the cluster gets new keys and a new CA.'
    })
  },
};

async function nodeAction(kind, node) {
  const {done, question} = node_actions[kind];
  const path = nodePath(node.name);
  const removed = {forget: path, remove: machinePath(node.name)}[kind];
  const send = (query = '') => (removed ? remove(removed + query) : act(`${path}/${kind}${query}`));
  const dryRun = () => send('?dry_run');
  if (question && !(await confirmAction({...question(node), danger: true, dryRun}))) return;
  if (await perform(send, `${node.name} ${done}.`)) store.touchNodes();
}

const problem_rights = {
  start: 'operate',
  uncordon: 'operate',
  scale: 'deploy',
  rollback: 'deploy',
  'confirm-dead': 'admin',
  forget: 'admin'
};

// What a token's scope must cover; undefined for an action on the cluster.
function targetOf(action) {
  return action.service ? store.services.get(action.service) : store.children.get(action.child);
}

async function problemAction(action) {
  switch (action.kind) {
    case 'start':
      await childAction('start', action.child);
      break;
    case 'scale':
      await serviceAction(action.kind, targetOf(action));
      break;
    case 'rollback':
      await rollBack(action.service, applicationPath(action.service), action.to);
      break;
    case 'rollout':
      rollouts.reveal(action.rollout);
      break;
    case 'open':
      location.hash = action.href;
      break;
    case 'uncordon':
    case 'confirm-dead':
    case 'forget':
      await nodeAction(action.kind, {name: action.node});
      break;
    case 'retry':
      store.touchNodes();
      break;
    case 'reconnect':
      store.retryNow();
      break;
  }
}

// ---- header and problems

function drawProblems() {
  const problems = findProblems(store, serverNow());
  document.getElementById('problems').hidden = problems.length === 0;
  const [total, warnings] = ['bad', 'warn'].map((level) => countOf(problems, level));
  setText(document.getElementById('problems-word'),
      total > 0 ? 'Problems' : (warnings > 0 ? 'Warnings' : 'Notes'));
  setText(document.getElementById('count-problems'),
      formatNumber(total || warnings || countOf(problems, 'quiet')) +
          (total > 0 && warnings > 0 ? `, and ${plural(warnings, 'warning')}` : ''));
  // All are shown: even a warning can be about lost data, and each code takes only one line.
  drawProblemList(document.getElementById('problem-list'), problems);
  drawHealth(problems, total);
}

function newProblem({href, members}) {
  const others = members &&
      element('details', {class: 'problem-members'}, element('summary'), element('ul'));
  return element('li', {class: 'problem'},
      element('span', {class: 'problem-mark', 'aria-hidden': 'true'}),
      element('div', {class: 'problem-words'},
          element(href ? 'a' : 'span', {class: 'problem-title', href}),
          element('p', {class: 'problem-reason'}), element('p', {class: 'card-detail'}), others),
      element('button', {type: 'button', class: 'button small'}));
}

function drawProblemList(list, problems) {
  updateList(list, problems, (problem) => problem.key, newProblem, updateProblem);
}

function updateProblem(item, problem) {
  if (problem.members) {
    setText(item.querySelector('summary'), `Show ${problem.members.length < problem.count ?
        `${problem.members.length} of` : 'all'} ${formatNumber(problem.count)}`);
    drawProblemList(item.querySelector('ul'), problem.members);
  }
  item.dataset.level = problem.level;
  setText(item.querySelector('.problem-title'), problem.title);
  const wait = problem.restartAt ? Date.parse(problem.restartAt) - serverNow() : 0;
  setText(item.querySelector('.problem-reason'),
      problem.reason +
          (wait > 500 ? `; starts again in ${formatDuration(Math.ceil(wait / 1000) * 1000)}` : ''));
  setText(item.querySelector('.card-detail'), problem.advice ?? '');
  const button = item.lastChild;
  if (!problem.action) {
    button.hidden = true;
    return;
  }
  setText(button, problem.action.label);
  const right = problem_rights[problem.action.kind];
  button.hidden = right !== undefined && !may(right, targetOf(problem.action));
  button.onclick = () => problemAction(problem.action);
}

let announced = '';
function drawHealth(problems, total) {
  const health = healthOf(store, problems);
  document.getElementById('health').dataset.level = health.level;
  setText(document.getElementById('health-word'), health.word);
  const clusterName = store.cluster?.name ?? location.host;
  setText(document.getElementById('cluster-name'), clusterName);
  const title = `${clusterName} · brood`;
  document.title = total > 0 ? `(${total}) ${title}` : title;
  if (!store.loaded) return;
  const servers = store.cluster?.servers ?? [];
  const leader = store.leaderless ? null : store.cluster?.leader?.id;
  const up = servers.filter((server) => server.reachable !== false).length;
  const {running, expected} = store.totals ?? {};
  const facts = store.away ? [`last response at ${clockTime(store.heardAt)}`] : [
    leader ? `leader: ${serverName(store.cluster, leader)}` : '',
    leader ? `${up}/${servers.length} servers up` : plural(servers.length, 'server'),
    nodesFact(store.nodes),
    store.totals && `${formatNumber(running)}/${formatNumber(expected)} children running`
  ].filter(Boolean);
  const box = document.getElementById('health-facts');
  if (box.children.length !== facts.length)
    box.replaceChildren(...facts.map(() => element('span', {class: 'fact'})));
  facts.forEach((fact, at) => setText(box.children[at], fact));
  // Announced to screen readers only when the word changes, not with every child.
  if (announced !== health.word) {
    announced = health.word;
    setText(document.getElementById('announcement'), `${health.word}: ${facts.join(', ')}`);
  }
}

function drawConnection() {
  const {state, retryAt, since, why} = store.connection;
  const live = document.getElementById('live');
  live.dataset.state = state;
  document.body.toggleAttribute('data-away', store.away);
  const wait = Math.max(0, Math.ceil((retryAt - Date.now()) / 1000));
  const gone = formatDuration(Math.floor((Date.now() - since) / 1000) * 1000);
  const labels = {
    live: 'Live',
    connecting: 'Connecting…',
    reconnecting: wait > 0 ? `Reconnecting in ${wait} s` : 'Reconnecting…'
  };
  setText(document.getElementById('live-text'), labels[state]);
  live.title = state === 'live'  ? 'Changes are shown as they happen'
      : state === 'reconnecting' ? `Disconnected for ${gone}: ${why}. The page is out of date.`
                                 : '';
}

// ---- keyboard

function typing(target) {
  return target.closest('input:not([type=checkbox]), select, textarea, [contenteditable]') !== null;
}

document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.getElementById('dialog').open)
    return;
  if (event.key === 'Escape') {
    if (event.target.matches('input[type=search]') && event.target.value) return;
    if (event.target.matches('textarea')) event.target.blur();
    else if (page.isOpen) location.hash = viewAddress;
  } else if (event.key === '/' && !typing(event.target)) {
    event.preventDefault();
    search.focus();
    search.select();
  }
});

// The whole search is one entry in the browser's history.
function followSearch() {
  const address = `#/search?${new URLSearchParams({q: search.value})}`;
  if (location.hash.startsWith('#/search')) history.replaceState(null, '', address);
  else history.pushState(null, '', address);
  followAddress();
}

// ---- what is drawn when

store.addEventListener('change', ({detail}) => {
  const all = detail.has('cluster') || detail.has('connection');
  if (detail.has('children') || all) {
    finder.draw();
    drawJobs(store);
    if (store.searches.result('deployed')) rollouts.draw();
  }
  if (detail.has('resources') || all) applications.draw();
  if (detail.has('resources') || detail.has('children') || all) page.refresh();
  if (all) {
    document.getElementById('new-workload').hidden = !mayAnywhere('deploy');
    cluster.drawServers();
    cluster.drawNodes();
  }
  if (detail.has('rollouts')) rollouts.refresh();
  if (detail.has('events')) {
    events.draw();
    const newEvents =
        store.events.slice(0, newestEvent ? Math.max(0, store.events.indexOf(newestEvent)) : 0);
    newestEvent = store.events[0] ?? null;
    page.addEvents(newEvents);
  }
  drawProblems();
  drawConnection();
});

search.addEventListener('input', followSearch);
search.addEventListener('keydown', ({key}) => key === 'Enter' && followSearch());
document.getElementById('live').addEventListener('click', () => store.retryNow());
document.getElementById('skip').addEventListener('click', (event) => {
  event.preventDefault();
  document.getElementById('main').focus();
});
addEventListener('hashchange', followAddress);
setInterval(() => {
  if (document.hidden) return;
  page.tick();
  rollouts.tick();
  tickJobs();
  drawProblems();
  drawConnection();
}, 1000);

// Sticky elements sit below the header, whose height depends on how it wraps.
const header = document.querySelector('.top');
new ResizeObserver(
    () => document.documentElement.style.setProperty('--top', `${header.offsetHeight}px`))
    .observe(header);

followAddress();
store.start();
