// child.js — the page of one key or other child.

import {may} from './access.js';
import {childPath, request} from './api.js';
import {eventItem} from './events.js';
import {FilesView} from './files.js';
import {applicationAddress, applicationOf, childAddress, childLink, commandText, describeExit, element, formatAge, formatBytes, formatDuration, formatNumber, isAsleep, nodeAddress, parameterRows, plural, releaseLink, timeElement, workloadAddress} from './format.js';
import {describeSchedule} from './jobs.js';
import {deleteKey, keyPath, keyRows} from './keys.js';
import {LogView} from './logs.js';
import {fieldItems, home, note, Page} from './page.js';
import {describeRun, runList} from './runs.js';
import {usageGraphs, watchUsage} from './usage.js';

const tabs = {
  overview: 'Overview',
  data: 'Data',
  logs: 'Log',
  runs: 'Runs',
  timeline: 'Timeline',
  spec: 'Spec'
};

function scheduleRows({spec, schedule}) {
  if (!schedule) return [];
  return [
    ['Schedule', describeSchedule({spec, schedule})],
    ['Next due', schedule.error ?? timeElement(schedule.next_due_at)],
    ['Last due', timeElement(schedule.last_due_at)],
    [
      'Due times',
      ['started', 'skipped', 'missed']
          .map((key) => `${formatNumber(schedule[key])} ${key}`)
          .join(', ')
    ],
  ];
}

function keyButtons(child) {
  const awake = [
    ['stop', 'Put to sleep'], ['restart', 'Restart'],
    child.state === 'running' && child.spec.reload ? ['reload', 'Reload'] : null
  ];
  return [...(isAsleep(child) ? [['start', 'Wake']] : awake), ['move', 'Move'], ['remove', 'Delete…']]
      .filter((action) => action && may('operate', child));
}

function buttonsOf(child) {
  if (child.key) return keyButtons(child);
  const ended = ['stopped', 'completed', 'failed'].includes(child.state);
  const stopped = child.desired === 'stopped';
  return [
    stopped || (ended && !child.schedule) ? ['start', 'Start'] : ['stop', 'Stop'],
    child.schedule && !stopped ? ['trigger', 'Run now'] : null,
    child.schedule && (child.schedule.paused ? ['resume', 'Resume'] : ['pause', 'Pause']),
    ended || child.schedule ? null : ['restart', 'Restart'],
    child.state === 'running' && child.spec.reload ? ['reload', 'Reload'] : null,
    ended || child.schedule || child.spec.placement?.same_node_as ? null : ['move', 'Move'],
    child.failed_run ? ['dismiss', 'Dismiss failure'] : null,
    child.spec.service ? null : ['remove', 'Remove'],
  ].filter((action) => action && may(action[0] === 'remove' ? 'deploy' : 'operate', child));
}

function trailOf(spec) {
  const application = applicationOf(spec);
  return [
    home, application !== spec.service && [application, applicationAddress(application)],
    spec.service && [spec.service, workloadAddress(spec.service)]
  ].filter(Boolean);
}

export class ChildPage extends Page {
  #store;
  #perform;
  #logs = null;
  #stopUsage = null; // while its usage is polled
  #graphs = element('div', {class: 'graphs'});
  #files = null;
  #drawn = null; // the child as it was last drawn

  // `actions.child(action, name)` performs what a button says.
  constructor(store, actions) {
    super('child', tabs);
    this.#store = store;
    this.#perform = actions.child;
  }

  get address() {
    return childAddress(this.name);
  }

  get #isKey() {
    return this.name.includes('/');
  }

  enterTab() {
    this.#drawn = null;
    if (this.tab === 'logs') {
      this.#logs = new LogView(this.name);
      this.parts.panel.replaceChildren(this.#logs.node);
    } else if (this.tab === 'timeline') {
      this.#loadTimeline();
    }
  }

  leaveTab() {
    this.#store.searches.watch('child', null);
    this.#store.resources.watch('key', null);
    this.#logs?.close();
    this.#logs = null;
    this.#watchUsage(false);
    this.#closeData();
  }

  // Called whenever children have changed.
  refresh() {
    if (!this.isOpen) return;
    const found = this.#store.searches.watch('child', {names: this.name, specs: true});
    if (!found) return;
    // The server takes an unknown key with a comma for a list of names.
    const record = found.items.find(({name}) => name === this.name);
    const path = record?.key ? keyPath(record.spec.service, record.key) : null;
    const details = this.#store.resources.watch('key', path);
    const child = record && {...record, details: details?.name === record.name ? details : null};
    this.#watchUsage(this.tab === 'overview' && Boolean(child?.pid));
    this.parts.tabs.querySelector('#tab-data').hidden =
        !(child?.key || child?.files || child?.spec.channel || this.tab === 'data');
    this.parts.tabs.querySelector('#tab-runs').hidden = this.#isKey && this.tab !== 'runs';
    if (!child) {
      this.#drawMissing();
      return;
    }
    // The store replaces a child on every read, also when nothing has changed.
    if (JSON.stringify(child) === JSON.stringify(this.#drawn)) return;
    this.#drawn = child;
    const head = isAsleep(child) ? {...child, state: 'asleep'} : child;
    this.drawTrail(trailOf(child.spec));
    this.drawHead(head, buttonsOf(child), (action) => this.#act(action, child));
    if (this.tab === 'overview') this.#drawOverview(child);
    else if (this.tab === 'data') this.#showData();
    else if (this.tab === 'spec') this.#drawSpec(child);
    else if (this.tab === 'runs') this.#loadRuns(child);
    else this.#logs?.setChild(child);
  }

  #act(action, {key, spec}) {
    if (key && action === 'remove') deleteKey(spec.service, key, this.#store.cluster.retention_ms);
    else this.#perform(action, this.name);
  }

  #showData() {
    this.#files ??= new FilesView(this.name);
    if (!this.#files.node.isConnected) this.parts.panel.replaceChildren(this.#files.node);
  }

  #closeData() {
    this.#files?.close();
    this.#files = null;
  }

  #drawMissing() {
    this.#drawn = null;
    this.#closeData();
    this.drawHead({
      reason: this.#isKey ? 'There is no such key. The search finds a key by part of its name.'
                          : 'Child not found. It may have been removed.'
    });
    if (this.tab !== 'timeline' && this.tab !== 'logs') this.parts.panel.replaceChildren();
  }

  #watchUsage(wanted) {
    if (wanted) {
      this.#stopUsage ??=
          watchUsage({name: this.name}, (body, error) => this.#drawUsage(body, error));
      return;
    }
    this.#stopUsage?.();
    this.#stopUsage = null;
    this.#graphs.replaceChildren();
  }

  #drawUsage(body, error) {
    const usage = body?.children.find((child) => child.name === this.name);
    if (!usage) {
      const why = error || body.nodes.find((node) => node.error)?.error || 'there is no sample yet';
      this.#graphs.replaceChildren(note(`Usage is not available: ${why}`));
      return;
    }
    const {cpu_millis, memory_bytes} = this.#drawn.spec.limits ?? {};
    const facts = [
      usage.processes !== null && plural(usage.processes, 'process', 'processes'),
      usage.read_bytes !== null && `${formatBytes(usage.read_bytes)} read`,
      usage.written_bytes !== null && `${formatBytes(usage.written_bytes)} written`,
      usage.throttled_ms > 0 && `throttled for ${formatDuration(usage.throttled_ms)}`,
      usage.kept_awake_by && `kept awake by ${usage.kept_awake_by}`,
      usage.sleeps_in_ms !== null && `sleeps in ${formatDuration(usage.sleeps_in_ms)}`,
    ];
    this.#graphs.replaceChildren(...usageGraphs(usage, cpu_millis, memory_bytes),
        element('p', {class: 'card-detail'}, facts.filter(Boolean).join(' · ')));
  }

  #drawOverview(child) {
    const spec = child.spec;
    const exit = child.last_exit;
    const isLocal = (label) => spec.local_ports?.includes(label) ||
        (label === spec.expose?.port && !spec.expose.publish);
    const hostOf = (label) => isLocal(label) ? 'localhost' : child.address ?? '';
    const portsOf = Object.entries(child.ports ?? {}).map(([label,
      port]) => `${label} ${hostOf(label)}:${port}`);
    const usesHealth = spec.health && spec.ready?.type === 'none';
    const rows = [
      spec.service
          ? [child.key ? 'Service' : 'Replica of', element('a', {href: workloadAddress(spec.service)}, spec.service)]
          : ['Workload', element('a', {href: workloadAddress(spec.name)}, spec.name)],
      ...keyRows(child.details),
      ...parameterRows(child),
      ['Release', releaseLink(child.release)],
      ['Node', child.node ? element('a', {href: nodeAddress(child.node)}, child.node) : '–'],
      spec.placement?.same_node_as && ['Same node as', childLink(spec.placement.same_node_as)],
      child.binding ? ['Bound to', `its data on ${child.binding.node}`] : null,
      ...scheduleRows(child),
      ['PID', child.pid ? String(child.pid) : '–'],
      ['running', 'stopping'].includes(child.state) && child.started_at
          ? ['Running for', timeElement(child.started_at, formatAge)]
          : ['Last started', timeElement(child.started_at)],
      child.restart_at && child.state === 'backoff'
          ? ['Starts again', timeElement(child.restart_at, formatAge)]
          : null,
      child.run ? ['Run', describeRun(child.run)] : null,
      child.failed_run ? ['Failed run', describeRun(child.failed_run)] : null,
      child.succeeded_at ? ['Last success', timeElement(child.succeeded_at)] : null,
      spec.time_limit_ms ? ['Time limit', formatDuration(spec.time_limit_ms)] : null,
      ['Restarts', formatNumber(child.restarts ?? 0)],
      [
        'Last exit',
        exit ? element('span', {}, describeExit(exit), exit.at ? ', ' : '',
                   exit.at ? timeElement(exit.at) : '')
             : '–'
      ],
      child.failure ? ['Failure', child.failure.replaceAll('_', ' ')] : null,
      child.tried_nodes?.length ? ['Tried on', child.tried_nodes.join(', ')] : null,
      !child.key && ['Desired', child.desired ?? '–'],
      ['Ready', child.ready ? 'yes' : 'no'],
      child.handoff || child.handoff_reason
          ? ['Hand-off', [child.handoff, child.handoff_reason].filter(Boolean).join(': ')]
          : null,
      child.user ? ['User', child.user] : null,
      child.status_text ? ['Status text', child.status_text] : null,
      child.reload ? ['Last reload', child.reload.reason || child.reload.state] : null,
      ...Object.entries(spec.meta ?? {}).map(([key, value]) => ['Metadata', `${key}: ${value}`]),
      spec.image ? ['Image', element('code', {class: 'command'},
                                 spec.image.reference ?? `blob ${spec.image.blob}`)]
                 : null,
      spec.image?.digest ? ['Image digest', element('code', {class: 'command'}, spec.image.digest)]
                         : null,
      ['Command', element('code', {class: 'command'}, commandText(spec.command))],
      ...(spec.artifacts ?? [])
          .map((artifact) => ['Artifact',
                   element('code', {class: 'command'},
                       artifact.url ??
                           (artifact.blob ? `blob ${artifact.blob}`
                                          : `${artifact.to} (inline text)`))]),
      ...daemonRows(spec),
      portsOf.length ? ['Ports', portsOf.join(', ')] : null,
      spec.channel ?
        ['Channel', `yes: brood call ${spec.name.replace(/[ !-$&-*;<>?[-^`{-~]/g, '\\$&')} '…'`] :
        null,
      child.groups?.length ? ['Groups', child.groups.join(', ')] : null,
      ...Object.entries(spec.secrets ?? {}).map(([name,
        secret]) => ['Secret', secret.name ? `${name}, from ${secret.name}` : name]),
      ['Restart policy', describeRestart(spec)],
      ['Readiness', usesHealth ? 'the health check' : describeCheck(spec.ready)],
      spec.health ? ['Health check', describeCheck(spec.health)] : null,
      ['Fence', child.fence ? String(child.fence) : '–'],
      [
        'Containment',
        child.containment === 'weak' ? 'weak (a process that calls setsid is not tracked)'
                                     : child.containment ?? '–'
      ],
      spec.limits ? ['Limits', describeLimits(spec.limits, child.limits_in_force ?? [])] : null,
    ];
    this.parts.panel.replaceChildren(
        this.#graphs, element('dl', {class: 'fields'}, ...fieldItems(rows)));
  }

  #drawSpec(child) {
    const text = JSON.stringify(child.spec, null, 2);
    if (this.parts.panel.firstChild?.textContent === text) return;
    this.parts.panel.replaceChildren(
        element('pre', {class: 'json', tabindex: '0', 'aria-label': 'Spec as JSON'}, text));
  }

  async #loadRuns(child) {
    const content = await request('GET', `${childPath(this.name)}/runs`)
                        .then(({body}) => body.items.length ? runList(this.name, body.items)
                                                            : note('There are no runs.'),
                            (error) => note(error.message));
    if (this.#drawn === child && this.tab === 'runs') this.parts.panel.replaceChildren(content);
  }

  async #loadTimeline() {
    const {name} = this;
    const list = element('ol', {class: 'events'});
    this.parts.panel.replaceChildren(note('Loading…'));
    try {
      const {body} = await request('GET', `${childPath(name)}/events?limit=1000`);
      if (this.name !== name || this.tab !== 'timeline') return;
      const events = [...(body.items ?? body)].reverse();
      list.append(...events.map((event) => eventItem(event, {named: false})));
      this.parts.panel.replaceChildren(
          events.length ? list : note('There are no recent events.'));
    } catch (error) {
      if (this.name === name && this.tab === 'timeline') {
        this.parts.panel.replaceChildren(note(error.message));
      }
    }
  }

  // The stream has brought events; those of this child go on top of its timeline.
  addEvents(events) {
    const own = events.filter((event) => event.topic === 'child' && event.name === this.name);
    if (own.length > 0 && this.tab === 'timeline') this.#loadTimeline();
    if (own.some((event) => event.type === 'assigned')) this.#logs?.loadNodes();
  }
}

function describeCheck(check) {
  if (!check) return '–';
  const where = check.port ? `, port ${check.port}` : '';
  const path = check.type === 'http' ? `, path ${check.path}` : '';
  const command = check.command?.length ? `: ${commandText(check.command)}` : '';
  const effect = check.on_failure === 'unready' ? 'marked unready' : 'restarted';
  const often = check.interval_ms ? `, every ${check.interval_ms} ms; ` +
          `it is ${effect} after ${plural(check.failures, 'failure')} in a row`
                                  : '';
  return `${check.type}${where}${path}${command}${often}`;
}

// The fields of docs/reference/daemons.md that the spec has.
function daemonRows(spec) {
  const commands = (label, hooks) => (hooks ??
      []).map((hook) => [label, element('code', {class: 'command'}, commandText(hook.command))]);
  return [
    ...commands('Before start', spec.hooks?.before_start),
    ...commands('After start', spec.hooks?.after_start),
    ...commands('Reload command', spec.reload?.commands),
    ['Reload signal', spec.reload?.signal],
    ...commands('Stop command', spec.hooks?.stop),
    ...commands('After stop', spec.hooks?.after_stop),
    ['Environment files', spec.env_files?.join(', ')],
    ['Directories', spec.directories?.map(({type, path}) => `${path} (${type})`).join(', ')],
    ['Process', describeSettings(spec.process)],
    ['Sandbox', describeSettings(spec.sandbox)],
  ].filter(([, value]) => value);
}

// Without those that are off or empty.
function describeSettings(settings) {
  const describe = ([key, value]) => {
    const name = key.replaceAll('_', ' ');
    if (!value || value === true) return value && name;
    const text = value.constructor === Object ? describeSettings(value) : [value].flat().join(' ');
    return text && `${name} ${text}`;
  };
  return Object.entries(settings ?? {}).map(describe).filter(Boolean).join(', ');
}

function describeRestart(spec) {
  const {max = 5, within_ms: within = 60000} = spec.restart_limit ?? {};
  const labels = {permanent: 'after every exit', transient: 'unless it exits successfully'};
  const restarts = `${spec.restart} (started again ${labels[spec.restart] ?? ''})`;
  if (spec.restart === 'temporary') {
    if (!spec.retries) return `${spec.restart} (one attempt for each run)`;
    return `${spec.restart} (up to ${plural(spec.retries + 1, 'attempt')} for each run)`;
  }
  const parts = [
    restarts, `moved to another node after ${plural(max, 'restart')} in ${formatDuration(within)}`
  ];
  if (spec.backoff?.min_ms)
    parts.push(`waits at least ${formatDuration(spec.backoff.min_ms)} before each restart`);
  if (Number.isInteger(spec.retries))
    parts.push(`at most ${plural(spec.retries, 'retry', 'retries')} in a row`);
  return parts.join('; ');
}

// Each limit, and while the child runs, the mechanism that enforces it.
function describeLimits(limits, inForce) {
  const by = Object.fromEntries(inForce.map((word) => word.split(':')));
  const parts = {
    memory: limits.memory_bytes && `${formatNumber(limits.memory_bytes / 2 ** 20)} MiB of memory`,
    cpu: limits.cpu_millis && `${limits.cpu_millis / 1000} processors`,
    pids: limits.pids && `${formatNumber(limits.pids)} processes`,
    disk: limits.disk_bytes && `${formatNumber(limits.disk_bytes / 2 ** 20)} MiB of disk`,
    nofile: limits.nofile && `${formatNumber(limits.nofile)} open files`,
  };
  const labels = {none: ' (not enforced on this node)', measured: ' (no quota)'};
  return Object.entries(parts)
             .filter(([, text]) => text)
             .map(([name, text]) => text + (by[name] ? labels[by[name]] ?? ` (${by[name]})` : ''))
             .join(', ') ||
      '–';
}
