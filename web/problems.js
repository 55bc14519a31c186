// problems.js — gives each problem of GET /v1/problems a link and the one action that fits. The
// server decides what is a problem; the page adds only that it cannot ask the server.
// Pure: no page, no requests.

import {applicationAddress, childAddress, clockTime, formatDuration, formatNumber, nodeAddress, plural, workloadAddress} from './format.js';
import {byNames} from './searches.js';

const members_max = 50; // of the problems with one code, so many are listed
const names_max = 3; // in one line
const levels = {
  error: 'bad',
  warning: 'warn',
  info: 'quiet'
};

// Returns [{key, level: 'bad'|'warn'|'quiet', title, reason}], in the server's order. Optional fields:
// `href`, `advice`, `restartAt`, `count` (the number of problems that the line stands for),
// `members` (the lines of those problems) and `action` ({label, kind, …}).
export function findProblems(store, now) {
  if (!store.away && !store.loaded) return [];
  const lines = store.away ? [awayProblem(store)] : serverProblems(store, now);
  return lines.map((line) => ({level: 'bad', count: 1, ...line}));
}

const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const sentence = (text) => capitalize(text) + (/[.!?]$/.test(text) ? '' : '.');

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

// A server without a machine name has its id as the subject.
const subjectName = ({subject_type: type, subject}) =>
    type === 'server' && /^\d+$/.test(subject) ? `server ${subject}` : subject;

function serverProblems(store, now) {
  const {items, omitted, error} = store.problems;
  // A problem's action depends on the state of its first child.
  const ofChildren =
      items.filter((item) => item.subject_type === 'child' || item.children.length > 0);
  store.searches.watch('problems', byNames(ofChildren.map(firstChild)));
  // These have a line or a rollout's card of their own.
  const isRepeated = ({code}) => (store.leaderless && code === 'no_leader') ||
      code === 'promotion_awaited' || code === 'rollout_waiting';
  const lineOf = (item) => ({
    key: item.id,
    level: levels[item.severity],
    title: item.title + (item.subject ? `: ${subjectName(item)}` : ''),
    reason: item.detail,
    advice: item.advice,
    href: addresses[item.subject_type]?.(item.subject),
    ...presenters[item.code]?.(item, store)
  });
  return [
    store.leaderless && noLeaderProblem(store, now),
    error && {key: 'unread', title: 'Cannot load the list of problems', reason: sentence(error)},
    ...foldByCode(items.filter((item) => !isRepeated(item)), lineOf), omitted > 0 && {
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
  service: workloadAddress,
  application: applicationAddress,
};

// For each code, the fields that differ from the default. The store may not know the subject yet.
const presenters = {
  node_lost: nodeProblem,
  node_departed: nodeProblem,
  node_silent: nodeProblem,
  child_down: childProblem,
  data_unavailable: dataProblem,
  service_mixed: mixedProblem,
  rollout_paused: showRollout,
  job_failed: showRuns,
  manual_job_failed: showRuns,
};

function showRollout({subject}) {
  return {action: {kind: 'rollout', rollout: subject, label: 'Show it'}};
}

// The problem of a service names its replicas.
const firstChild = ({subject, children}) => children[0] ?? subject;

function showRuns(item) {
  const href = childAddress(firstChild(item), 'runs');
  return {action: {kind: 'open', href, label: 'Show its runs'}};
}

function nodeProblem({code, subject, child_count: count}, store) {
  const lost = code !== 'node_silent';
  const assigned = store.nodes.find((node) => node.name === subject)?.children > 0;
  // A node that children wait for must not be forgotten by a quick click.
  const action = !lost || assigned ? {kind: 'confirm-dead', label: 'Confirm it is dead…'}
                                   : count === 0 && {kind: 'forget', label: 'Forget it…'};
  return {
    action: action &&
        {
          ...action, node: subject
        }
  };
}

const isDrained = (node) => node?.state === 'drained' || node?.state === 'draining';
const uncordon = ({name}) => ({kind: 'uncordon', node: name, label: `Uncordon ${name}`});

function childProblem(item, {children, nodes}) {
  const name = firstChild(item);
  const {state, waiting_for, restart_at} = children.get(name) ?? {};
  const drained = ['node', 'data'].includes(waiting_for) && nodes.find(isDrained);
  let action = {kind: 'open', href: childAddress(name), label: 'Open'};
  if (state === 'failed') action = {kind: 'start', child: name, label: 'Start again'};
  else if (drained) action = uncordon(drained);
  else if (['backoff', 'starting', 'running'].includes(state))
    action = {kind: 'open', href: childAddress(name, 'logs'), label: 'Read its log'};
  return {action, restartAt: restart_at};
}

function dataProblem(item, {children, nodes}) {
  const name = firstChild(item);
  const home = nodes.find((node) => node.name === children.get(name)?.binding?.node);
  return {
    action: isDrained(home) ? uncordon(home)
                            : {kind: 'open', href: childAddress(name), label: 'Open'}
  };
}

function mixedProblem({subject: name}, {services}) {
  // A single child is not in the list of services, and cannot be scaled.
  const {outdated, release, per_node} = services.get(name) ?? {outdated: 1};
  let action = {kind: 'scale', label: 'Scale…'};
  if (outdated > 0) action = {kind: 'rollback', label: 'Roll back…'};
  else if (per_node) action = {kind: 'rollback', to: release?.number, label: 'Finish the rollout…'};
  return {action: {...action, service: name}};
}

// Folds the problems with the same code into one line, which shows the details of the first.
function foldByCode(items, lineOf) {
  return [...new Set(items.map(({code}) => code))].flatMap((code) => {
    const members = items.filter((item) => item.code === code);
    const [first, count] = [members[0], members.length];
    if (count === 1) return lineOf(first);
    return {
      key: `group/${code}`,
      level: levels[first.severity],
      title: `${first.title}: ${listNames(members.map(subjectName), count)}`,
      reason: `${subjectName(first)}: ${first.detail}`,
      count,
      members: members.slice(0, members_max).map(lineOf)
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
