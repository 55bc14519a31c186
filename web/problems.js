// problems.js — gives each problem of GET /v1/problems a title and the one action that fits. The
// server decides what is a problem; the page adds only that it cannot ask the server, and warnings.
// Pure: no page, no requests.

import {childAddress, clockTime, formatDuration, formatNumber, nodeAddress, plural, serviceAddress} from './format.js';

const group_min = 4; // so many children with the same problem become one line
const names_max = 3; // in one line
const titles = {
  // of alarms and warnings; others are made from their code
  maintenance: 'Maintenance is on',
  long_lease: 'A failover is waiting for an earlier lease to expire',
  loopback_nodes: 'Nodes advertise a loopback address',
  two_servers: 'Only two servers',
  tokens_expiring: 'Tokens expire soon',
  foreign_backups: 'The backup directory has backups of another cluster or era',
  tokens_unconfirmed: 'Tokens from before the recovery are still valid',
  nodes_at_risk: 'An outage of the servers would stop children',
  foreign_agents: 'Agents of another cluster are refused',
  lease_option_ignored: 'A server’s --lease-ms is ignored',
};
const child_titles = {
  failed: 'has failed',
  lost: 'was on a lost node',
  unknown: 'is on a silent node',
  pending: 'is waiting for a node',
  stopping: 'does not stop',
  stopped: 'is stopped and blocks a rollout',
  backoff: 'keeps crashing',
  running: 'keeps crashing',
};

// Returns [{key, level: 'bad'|'warn', title, reason}], problems before warnings. Optional fields:
// `href`, `advice`, `restartAt`, `count` (the number of problems that the line stands for) and
// `action` ({label, kind, …}). `awaitingPromotion` lists the deployments whose canaries have
// passed.
export function findProblems(store, awaitingPromotion, now) {
  const at = (level) => (line) => ({level, count: 1, ...line});
  if (store.away) return [awayProblem(store)].map(at('bad'));
  if (!store.loaded) return [];
  const warnings = [
    ...awaitingPromotion.map(promotionWarning), ...failedJobWarnings(store.children),
    ...(store.cluster.warnings ?? []).map(clusterWarning)
  ];
  return [
    ...groupSimilar(serverProblems(store, now)).map(at('bad')),
    ...groupSimilar(warnings).map(at('warn'))
  ];
}

const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const sentence = (text) => capitalize(text) + (/[.!?]$/.test(text) ? '' : '.');
const titleOf = (code) => titles[code] ?? capitalize(code.replaceAll('_', ' '));

function listNames(names, count) {
  const more = count > names_max ? ` and ${formatNumber(count - names_max)} more` : '';
  return names.slice(0, names_max).join(', ') + more;
}

// The page cannot tell a broken connection from a cluster that is down, and must claim neither.
function awayProblem({connection, cluster, heardAt}) {
  const servers = cluster?.servers ?? [];
  const text = [
    sentence(connection.why), 'The state of the cluster is unknown, and children may be down.',
    cluster && `The page shows the state as of ${clockTime(heardAt)}.`,
    servers.length === 1 && 'The cluster has no other server.',
    servers.length > 1 &&
        `Try another of its servers: ${servers.map((server) => server.http).join(', ')}.`
  ];
  return {
    key: 'away',
    title: 'The server is not responding',
    reason: text.filter(Boolean).join(' '),
    action: {kind: 'reconnect', label: 'Try again now'}
  };
}

function serverProblems(store, now) {
  const {items, omitted, error} = store.problems;
  const repeatsNoLeader = (item) => store.leaderless && item.code === 'no_leader';
  const lineOf = (item) => ({
    key: item.id,
    title: titleOf(item.code) + (item.subject ? `: ${item.subject_type} ${item.subject}` : ''),
    reason: item.detail,
    advice: item.advice,
    href: addresses[item.subject_type]?.(item.subject),
    ...presenters[item.code]?.(item, store)
  });
  return [
    store.leaderless && noLeaderProblem(store, now),
    error && {key: 'unread', title: 'Cannot load the list of problems', reason: sentence(error)},
    ...items.filter((item) => !repeatsNoLeader(item)).map(lineOf), omitted > 0 && {
      key: 'omitted',
      title: plural(omitted, 'more problem'),
      reason: 'There are too many to list.',
      count: omitted
    }
  ].filter(Boolean);
}

function noLeaderProblem({cluster, leaderlessSince}, now) {
  const voters = cluster.servers.filter(({role}) => role !== 'spare' && role !== 'standby').length;
  const lasts = Math.floor((now - leaderlessSince) / 1000) * 1000;
  return {
    key: 'no-leader',
    title: `No leader${lasts > 0 ? ` for ${formatDuration(lasts)}` : ''}`,
    reason: `${Math.floor(voters / 2) + 1} of ${plural(voters, 'server')} must reach each other ` +
        'to elect a leader. Until then, nothing can be changed or moved. Children keep running ' +
        'on nodes that can reach enough witnesses. The page may be out of date.',
    action: {kind: 'retry', label: 'Try again now'}
  };
}

const addresses = {
  child: childAddress,
  node: nodeAddress,
  service: serviceAddress,
  supervisor: (name) => `#/children?supervisor=${encodeURIComponent(name)}`,
};

// For each code, the fields that differ from the default. The store may not know the subject yet.
const presenters = {
  node_lost: nodeProblem,
  node_silent: nodeProblem,
  child_down: childProblem,
  data_unavailable: dataProblem,
  service_mixed: mixedProblem,
  server_unreachable: ({subject}) => ({title: `Server ${subject} cannot be reached`}),
  supervisor_failed: ({subject}) => ({title: `Supervisor ${subject} has stopped its children`}),
  deployment_paused: ({subject}) => ({
    title: `Deployment ${subject} is paused and needs attention`,
    action: {kind: 'deployment', deployment: subject, label: 'Show it'}
  }),
  job_failed: ({subject}) => failedJob(subject),
};

const failedJob = (name) => ({
  title: `A run of ${name} has failed`,
  action: {kind: 'open', href: childAddress(name, 'runs'), label: 'Show its runs'}
});

function nodeProblem({code, subject, children, child_count: count}, store) {
  const lost = code === 'node_lost';
  const assigned = store.nodes.find((node) => node.name === subject)?.children > 0;
  const state = lost && !assigned ? (count === 1 ? 'is down' : 'are down') : 'may be down';
  // A node that children wait for must not be forgotten by a quick click.
  const action = !lost || assigned ? {kind: 'confirm-dead', label: 'Confirm it is dead…'}
                                   : count === 0 && {kind: 'forget', label: 'Forget it…'};
  return {
    title: `Node ${subject} is ${lost ? 'lost' : 'silent'}` +
        (count > 0 ? `: ${listNames(children, count)} ${state}` : ''),
    action: action &&
        {
          ...action, node: subject
        }
  };
}

const isDrained = (node) => node?.state === 'drained' || node?.state === 'draining';
const undrain = ({name}) => ({kind: 'undrain', node: name, label: `Undrain ${name}`});

function childProblem({subject: name}, {children, nodes}) {
  const {state, waiting_for, restart_at} = children.get(name) ?? {};
  const drained = ['node', 'data'].includes(waiting_for) && nodes.find(isDrained);
  let action = {kind: 'open', href: childAddress(name), label: 'Open'};
  if (state === 'failed') action = {kind: 'start', child: name, label: 'Start again'};
  else if (drained) action = undrain(drained);
  else if (['backoff', 'starting', 'running'].includes(state))
    action = {kind: 'open', href: childAddress(name, 'logs'), label: 'Read its log'};
  return {
    title: `${name} ${child_titles[state] ?? 'is down'}`,
    action,
    restartAt: restart_at,
    similar: {name, state, title: 'children are down'}
  };
}

function dataProblem({subject: name}, {children, nodes}) {
  const home = nodes.find((node) => node.name === children.get(name)?.binding?.node);
  return {
    title: `${name} is waiting for its data${home ? ` on ${home.name}` : ''}`,
    action: isDrained(home) ? undrain(home)
                            : {kind: 'open', href: childAddress(name), label: 'Open'}
  };
}

function mixedProblem({subject: name}, {services}) {
  const {outdated, revision, per_node} = services.get(name) ?? {};
  let action = {kind: 'scale', label: 'Scale…'};
  if (outdated > 0) action = {kind: 'rollback', label: 'Roll back…'};
  else if (per_node) action = {kind: 'rollback', revision, label: 'Finish the rollout…'};
  return {
    title: `Service ${name} has outdated or surplus replicas`,
    action: revision &&
        {
          ...action, service: name
        }
  };
}

// ---- the warnings and notes of `brood status` that someone should act on

const clusterWarning = ({code, detail}) =>
    ({key: `warning/${code}`, title: titleOf(code), reason: sentence(detail)});

const promotionWarning = ({id, supervisor}) => ({
  key: `promotion/${id}`,
  title: `Deployment ${id} awaits promotion`,
  reason: 'Its canaries have passed. The other replicas keep their current revision until the ' +
      'deployment is promoted.',
  action: {kind: 'promote', deployment: id, supervisor, label: 'Promote'}
});

// The failure of a scheduled job is a problem instead.
function failedJobWarnings(children) {
  return [...children.values()]
      .filter((child) => child.failed_run && !child.schedule)
      .map(({name, state, failed_run: {reason}}) => ({
        key: `run/${name}`,
        href: childAddress(name),
        reason,
        ...failedJob(name),
        similar: {name, state, title: 'jobs have failed'}
      }));
}

// Many children with one problem are one line that leads to the list of them. Numbers in reasons
// differ from child to child.
function groupSimilar(lines) {
  const groups = new Map();
  for (const line of lines) {
    const kind =
        line.similar ? `${line.similar.title}/${line.reason.replace(/\d+/g, '#')}` : line.key;
    if (!groups.has(kind)) groups.set(kind, []);
    groups.get(kind).push(line);
  }
  return [...groups].flatMap(([kind, members]) => {
    const count = members.length;
    if (count < group_min) return members;
    const {reason, similar: {title, state = ''}} = members[0];
    const names = listNames(members.map((member) => member.similar.name), count);
    return {
      key: `group/${kind}`,
      title: `${formatNumber(count)} ${title}: ${names}`,
      reason,
      count,
      action: {kind: 'open', href: `#/children?state=${state}`, label: 'Show them'}
    };
  });
}

export const countOf = (lines, level) =>
    lines.reduce((sum, line) => sum + (line.level === level ? line.count : 0), 0);

// The one word and level of the header.
export function healthOf(store, lines) {
  if (store.away) return {level: 'bad', word: 'Connection lost'};
  if (!store.loaded) return {level: 'quiet', word: 'Connecting…'};
  if (store.leaderless) return {level: 'bad', word: 'No leader'};
  for (const [level, noun] of [['bad', 'problem'], ['warn', 'warning']])
    if (countOf(lines, level) > 0) return {level, word: plural(countOf(lines, level), noun)};
  if (store.nodes.length === 0) return {level: 'quiet', word: 'No nodes yet'};
  return {level: 'good', word: 'Healthy'};
}

// Nodes that an operator took out of service do not count as missing.
export function nodesFact(nodes) {
  const count = (state) => nodes.filter((node) => node.state === state).length;
  const away = ['draining', 'drained', 'leaving', 'left'].filter((state) => count(state) > 0);
  const expected = nodes.length - away.reduce((sum, state) => sum + count(state), 0);
  return [
    `${count('ready')}/${expected} nodes ready`, ...away.map((state) => `${count(state)} ${state}`)
  ].join(', ');
}
