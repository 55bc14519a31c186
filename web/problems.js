// problems.js — what is not as it should be, in words, worst first, each with the one action that
// fits. Pure: no page, no requests.

import {describeExit, formatDuration, plural, serverUrl} from './format.js';

const grace_ms = 3000; // a child that is about to be placed is no problem yet
const starting_max_ms = 60000;
const shown_elsewhere = // alarms shown here in more detail
    new Set(['no_leader', 'nodes_lost', 'nodes_set_aside', 'data_unavailable']);
const warning_titles = {
  maintenance: 'Maintenance is on',
  long_lease: 'A failover waits for an earlier lease',
  two_servers: 'Only two servers',
  nodes_at_risk: 'An outage would stop children',
  foreign_agents: 'Agents of another cluster are refused',
  lease_option_ignored: 'A server’s --lease-ms is ignored',
};
const group_min = 4; // so many children with the same problem become one line

// Returns [{key, level: 'bad'|'warn', subject, title, reason, action}]; `action` is {label, kind,
// …} or null. `seen` maps a key to when it was first seen, and is kept between calls by the caller.
// `awaitingPromotion` lists the deployments whose canaries have passed.
export function findProblems(store, awaitingPromotion, seen, now) {
  if (!store.loaded) return [];
  const problems = [
    ...clusterProblems(store, now), ...nodeProblems(store), ...supervisorProblems(store),
    ...[...store.services.values()].filter((service) => service.mixed).map(mixedProblem),
    ...awaitingPromotion.map(promotionProblem), ...childProblems(store.children, store.nodes, now)
  ];
  const keys = new Set(problems.map((problem) => problem.key));
  for (const key of seen.keys())
    if (!keys.has(key)) seen.delete(key);
  const lasting = problems.filter((problem) => {
    if (!seen.has(problem.key)) seen.set(problem.key, now);
    return !problem.patient || now - seen.get(problem.key) >= grace_ms;
  });
  const rank = (problem) => (problem.level === 'bad' ? 0 : 1);
  return groupSimilar(lasting).sort((a, b) => rank(a) - rank(b) || b.weight - a.weight);
}

function problem(key, level, weight, subject, title, reason, action = null, more = {}) {
  return {key, level, weight, subject, title, reason, action, ...more};
}

function clusterProblems(store, now) {
  const found = [];
  if (store.connection.state === 'reconnecting') {
    found.push(problem('away', 'bad', 110, 'this page', 'This page has lost its server',
        sentence(store.connection.why) + ' What is shown is from before. The cluster itself may ' +
            'be well: any other server shows the same page.',
        {kind: 'reconnect', label: 'Try again now'}));
    return found; // the rest would be stale
  }
  const servers = store.cluster?.servers ?? [];
  const voters = servers.filter((server) => server.role !== 'spare' && server.role !== 'standby');
  const majority = Math.floor(voters.length / 2) + 1;
  const leaderless = store.leaderless || !store.cluster?.leader?.id;
  if (leaderless) {
    const lasts = Math.floor((now - store.leaderlessSince) / 1000) * 1000;
    const since = store.leaderlessSince && lasts > 0 ? ` for ${formatDuration(lasts)}` : '';
    found.push(problem('no-leader', 'bad', 100, 'cluster', `No leader${since}`,
        `${majority} of ${plural(voters.length, 'server')} must reach each other to elect one. ` +
            'Children keep running on nodes that reach enough witnesses; nothing can be changed ' +
            'or moved meanwhile. What is shown may be old.',
        {kind: 'retry', label: 'Try again now'}));
  }
  if (!leaderless) {
    const away = servers.filter((server) => server.reachable === false);
    const spare = voters.filter((server) => server.reachable !== false).length - majority;
    for (const server of away) {
      const outlook = spare > 0
          ? `The cluster still stands the loss of ${plural(spare, 'more server', 'more servers')}.`
          : 'The loss of one more server stops the cluster.';
      found.push(problem(`server/${server.id}`, spare > 0 ? 'warn' : 'bad', 90,
          `server ${server.id}`, `Server ${server.id} cannot be reached`,
          `The leader does not hear it at ${server.http || server.raft}. ${outlook}`, {
            kind: 'copy',
            label: 'Copy a check',
            text: `curl -i ${location.protocol}//${server.http}/readyz`
          }));
    }
  }
  for (const alarm of store.cluster?.alarms ?? []) {
    if (shown_elsewhere.has(alarm.code)) continue;
    if (leaderless && alarm.code === 'leader_silent') continue;
    const detail = typeof alarm === 'string'
        ? alarm
        : alarm.detail ?? alarm.reason ?? alarm.name ?? JSON.stringify(alarm);
    found.push(problem(`alarm/${detail}`, 'bad', 95, 'cluster', 'Alarm', detail));
  }
  for (const {code, detail} of store.cluster?.warnings ?? []) {
    found.push(problem(`warning/${code}`, 'warn', 50, 'cluster', warning_titles[code] ?? 'Warning',
        sentence(detail)));
  }
  return found;
}

function nodeProblems(store) {
  const found = [];
  for (const node of store.nodes) {
    const key = `node/${node.name}/${node.state}`;
    const held = node.children > 0
        ? ` ${plural(node.children, 'child is', 'children are')} assigned to it.`
        : '';
    const moved = node.children > 0 ? '; then its children are moved' : '';
    if (node.state === 'silent') {
      const left = node.lease_remaining_ms > 0
          ? ` Unless renewed, its lease ends in ${formatDuration(node.lease_remaining_ms)}${moved}.`
          : '';
      found.push(problem(key, 'warn', 80, node.name, `Node ${node.name} is silent`,
          sentence(node.reason || 'It has not renewed its lease') + held + left,
          {kind: 'confirm-dead', node: node.name, label: 'Confirm it is dead…'}));
    } else if (node.state === 'lost') {
      found.push(problem(key, 'bad', 85, node.name, `Node ${node.name} is lost`,
          sentence(node.reason || 'Its lease has ended') + held,
          node.children > 0 ? {kind: 'confirm-dead', node: node.name, label: 'Confirm it is dead…'}
                            : {kind: 'forget-node', node: node.name, label: 'Forget it…'}));
    } else if (node.set_aside) {
      found.push(problem(`${key}/aside`, 'warn', 62, node.name, `Node ${node.name} is set aside`,
          sentence(node.reason || 'Children fail there that run elsewhere')));
    }
  }
  if (store.children.size > 0 &&
      !store.nodes.some((node) => node.state === 'ready' && node.eligible !== false)) {
    const drained =
        store.nodes.find((node) => node.state === 'drained' || node.state === 'draining');
    found.push(problem('no-nodes', 'bad', 88, 'cluster', 'No node can take children',
        store.nodes.length === 0 ? 'No agent has joined this cluster.'
                                 : 'None of the nodes is ready and eligible.',
        drained ? {kind: 'undrain', node: drained.name, label: `Undrain ${drained.name}`} : {
          kind: 'copy',
          label: 'Copy a command',
          text: `brood agent --name n1 --servers ${serverUrl} --data-dir /var/lib/brood/agent`
        }));
  }
  return found;
}

function supervisorProblems(store) {
  const found = [];
  for (const one of store.supervisors) {
    if (one.reason) {
      found.push(problem(`supervisor/${one.name}`, 'bad', 72, one.name,
          `Supervisor ${one.name} has stopped its children`, sentence(one.reason)));
    } else if (one.plan) {
      const title = `Supervisor ${one.name} is ${one.plan.step} its children`;
      found.push(problem(`supervisor/${one.name}/${one.plan.step}`, 'warn', 53, one.name, title,
          sentence(one.plan.reason) + ` ${plural(one.plan.waiting, 'child', 'children')} to go.`,
          null, {patient: true}));
    }
  }
  return found;
}

function mixedProblem({name, outdated, surplus, revision, per_node}) {
  const [reason, action] = outdated > 0
      ? [
        `${plural(outdated, 'replica does', 'replicas do')} not have revision ${revision}. ` +
            'Roll back, or apply the manifest again to finish the rollout.',
        {kind: 'rollback', label: 'Roll back…'}
      ]
      : [
        `It has ${plural(surplus, 'replica')} more than it should have.`,
        per_node ? {kind: 'rollback', revision, label: 'Finish the rollout…'}
                 : {kind: 'scale', label: 'Scale…'}
      ];
  return problem(`service/${name}`, 'warn', 64, name, `Service ${name} is mixed`, reason,
      {...action, service: name}, {service: name});
}

function promotionProblem({id, supervisor}) {
  return problem(`deployment/${id}`, 'warn', 63, id, `Deployment ${id} awaits promotion`,
      'Its canaries have passed. The other replicas keep their revision until it is promoted.',
      {kind: 'promote', deployment: id, supervisor, label: 'Promote'});
}

const sentence = (text) =>
    text.charAt(0).toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? '' : '.');

// The title for each problematic state, singular and plural; worst first.
const problem_states = {
  failed: {one: 'has failed', many: 'have failed', level: 'bad', weight: 70},
  lost: {one: 'was on a lost node', many: 'were on a lost node', level: 'bad', weight: 65},
  backoff: {one: 'keeps crashing', many: 'keep crashing', level: 'warn', weight: 60},
  unknown: {one: 'is on a silent node', many: 'are on a silent node', level: 'warn', weight: 58},
  pending: {one: 'waits for a place', many: 'wait for a place', level: 'warn', weight: 56},
  starting: {one: 'does not get ready', many: 'do not get ready', level: 'warn', weight: 54},
  stopped: {
    one: 'is stopped, but should run',
    many: 'are stopped, but should run',
    level: 'warn',
    weight: 52
  },
};

function hasProblem(child, now) {
  if (child.state === 'failed' && child.spec.restart === 'temporary') return !!child.failed_run;
  if (child.state === 'stopped') return child.desired === 'running';
  if (child.state === 'starting') return now - Date.parse(child.started_at) > starting_max_ms;
  // It has ended well, and waits for backoff.min_ms.
  if (child.state === 'backoff' && !child.failure && child.spec.backoff?.min_ms > 0) return false;
  return child.state in problem_states;
}

function childProblems(children, nodes, now) {
  const drained = nodes.find((node) => node.state === 'drained' || node.state === 'draining');
  const away = new Set(nodes.filter((node) => node.state === 'silent' || node.state === 'lost')
                           .map((node) => node.name));
  const found = [];
  for (const child of children.values()) {
    if (child.binding?.waits) found.push(dataProblem(child, nodes));
    if (child.failed_run && child.state !== 'failed') found.push(runProblem(child));
    if (child.binding?.waits || !hasProblem(child, now)) continue;
    // The node's own line covers these.
    if ((child.state === 'unknown' || child.state === 'lost') && away.has(child.node)) continue;
    const {one, level, weight} = problem_states[child.state];
    const name = child.spec.name;
    const exit = describeExit(child.last_exit);
    const reason = child.reason || (exit ? `last: ${exit}` : 'no reason has been given yet');
    const more = {
      child: name,
      state: child.state,
      restartAt: child.restart_at,
      patient: ['pending', 'stopped'].includes(child.state)
    };
    found.push(problem(`child/${name}/${child.state}`, level, weight, name, `${name} ${one}`,
        reason, childAction(child, drained), more));
  }
  return found;
}

// The job has gone on to another run, which has not succeeded yet.
function runProblem({name, failed_run: run}) {
  return problem(`child/${name}/run`, 'warn', 61, name, `Run ${run.number} of ${name} has failed`,
      run.reason, {kind: 'open', child: name, label: 'Open'});
}

// Never grouped: each reason has the command for that child.
function dataProblem({name, binding, reason}, nodes) {
  const home = nodes.find((node) => node.name === binding.node);
  const action = ['drained', 'draining'].includes(home?.state)
      ? {kind: 'undrain', node: home.name, label: `Undrain ${home.name}`}
      : {kind: 'open', child: name, label: 'Open'};
  return problem(`child/${name}/data`, 'bad', 86, name,
      `${name} waits for its data on ${binding.node}`, reason, action);
}

function childAction(child, drained) {
  const name = child.spec.name;
  switch (child.state) {
    case 'failed':
    case 'stopped':
      return {kind: 'start', child: name, label: 'Start again'};
    case 'backoff':
    case 'starting':
      return {kind: 'logs', child: name, label: 'Read its log'};
    case 'pending':
      return drained && child.no_node_fits
          ? {kind: 'undrain', node: drained.name, label: `Undrain ${drained.name}`}
          : {kind: 'open', child: name, label: 'Read its spec'};
    case 'unknown':
      return child.node
          ? {kind: 'confirm-dead', node: child.node, label: `Confirm ${child.node} is dead…`}
          : {kind: 'open', child: name, label: 'Open'};
    default:
      return {kind: 'open', child: name, label: 'Open'};
  }
}

// Many children with one problem are one line that leads to the list of them. Numbers in reasons
// differ from child to child.
function groupSimilar(problems) {
  const groups = new Map();
  for (const one of problems) {
    const kind = one.child ? `${one.state}/${one.reason.replace(/\d+/g, '#')}` : one.key;
    if (!groups.has(kind)) groups.set(kind, []);
    groups.get(kind).push(one);
  }
  return [...groups.entries()].flatMap(([kind, members]) => {
    if (members.length < group_min) return members;
    const first = members[0];
    const names = members.slice(0, 3).map((member) => member.child).join(', ');
    return [problem(`group/${kind}`, first.level, first.weight + 1, '',
        `${plural(members.length, 'child', 'children')} ` + problem_states[first.state].many,
        `${first.reason} (${names} …)`, {kind: 'filter', state: first.state, label: 'Show them'},
        {count: members.length})];
  });
}

// The one word and level of the header.
export function healthOf(store, problems) {
  if (!store.loaded) return {level: 'quiet', word: 'Connecting…'};
  if (store.connection.state === 'reconnecting') return {level: 'bad', word: 'Connection lost'};
  if (problems.some((one) => one.key === 'no-leader')) return {level: 'bad', word: 'No leader'};
  const total = problems.reduce((sum, one) => sum + (one.count ?? 1), 0);
  if (problems.some((one) => one.level === 'bad'))
    return {level: 'bad', word: plural(total, 'problem')};
  if (total > 0) return {level: 'warn', word: plural(total, 'warning')};
  if (store.nodes.length === 0) return {level: 'quiet', word: 'Ready for its first node'};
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
