// child.js — the drawer: everything about one child.

import {may} from './access.js';
import {childPath, request} from './api.js';
import {eventItem} from './cluster.js';
import {commandText, describeExit, element, formatAge, formatDuration, formatNumber, serviceAddress, setText, stateElement, tickTimes, timeElement} from './format.js';
import {LogView} from './logs.js';
import {describeRun, runList} from './runs.js';

const tabs = [
  {id: 'overview', label: 'Overview'},
  {id: 'logs', label: 'Log'},
  {id: 'runs', label: 'Runs'},
  {id: 'timeline', label: 'Timeline'},
  {id: 'spec', label: 'Spec'},
];

function scheduleRows({spec, schedule}) {
  if (!schedule) return [];
  const {cron, time_zone, every_ms} = spec.schedule;
  const times = cron ? `${cron} in ${time_zone}` : `every ${formatDuration(every_ms)}`;
  return [
    ['Schedule', schedule.paused ? `${times}, paused` : times],
    ['Next due', schedule.error ?? timeElement(schedule.next_due_at)],
    ['Last due', timeElement(schedule.last_due_at)],
    [
      'Due times',
      ['started', 'skipped', 'missed'].map((key) => `${formatNumber(schedule[key])} ${key}`).join(', ')
    ],
  ];
}

export class ChildDrawer {
  name = '';
  tab = 'overview';
  #store;
  #actions;
  #drawer = document.getElementById('drawer');
  #parts = {};
  #logs = null;
  #drawn = null; // the child as it was last drawn
  #gone = false;
  #returnFocus = null;

  constructor(store, actions) {
    this.#store = store;
    this.#actions = actions;
  }

  get isOpen() {
    return this.name !== '';
  }

  open(name, tab) {
    const known = tabs.some((one) => one.id === tab) ? tab : 'overview';
    if (this.name === name && this.tab === known) return;
    const again = this.name === name;
    if (!this.isOpen) this.#returnFocus = document.activeElement;
    const fresh = !this.isOpen;
    this.name = name;
    this.tab = known;
    if (!again) {
      this.#drawn = null;
      this.#gone = false;
      this.#build();
      this.#store.touchChild(name);
    }
    this.#drawer.hidden = false;
    document.body.toggleAttribute('data-drawer', true);
    this.#showTab();
    this.refresh();
    if (fresh) this.#drawer.querySelector('#drawer-title').focus({preventScroll: true});
  }

  close() {
    if (!this.isOpen) return;
    this.name = '';
    this.#logs?.close();
    this.#logs = null;
    this.#drawer.hidden = true;
    this.#drawer.replaceChildren();
    document.body.removeAttribute('data-drawer');
    if (this.#returnFocus?.isConnected) this.#returnFocus.focus({preventScroll: true});
    this.#returnFocus = null;
  }

  #build() {
    this.#logs?.close();
    this.#logs = null;
    const path = `#/child/${encodeURIComponent(this.name)}`;
    this.#parts = {
      state: element('span', {class: 'drawer-state'}),
      reason: element('p', {class: 'drawer-reason'}),
      buttons: element('div', {class: 'drawer-buttons'}),
      panel: element(
          'div', {class: 'drawer-panel', id: 'drawer-panel', role: 'tabpanel', tabindex: '-1'}),
      tabs: element('div', {class: 'tabs', role: 'tablist', 'aria-label': 'About the child'},
          ...tabs.map((tab) => element('a', {
            href: tab.id === 'overview' ? path : `${path}/${tab.id}`,
            role: 'tab',
            'data-tab': tab.id,
            id: `tab-${tab.id}`,
            'aria-controls': 'drawer-panel'
          },
                          tab.label))),
    };
    this.#drawer.replaceChildren(
        element('header', {class: 'drawer-head'},
            element('div', {class: 'drawer-line'},
                element('h2', {id: 'drawer-title', tabindex: '-1'}, this.name), this.#parts.state,
                element('button', {
                  type: 'button',
                  class: 'icon-button',
                  'aria-label': 'Close',
                  'aria-keyshortcuts': 'Escape',
                  title: 'Close (Esc)',
                  onclick: () => this.#actions.closeDrawer()
                },
                    '×')),
            this.#parts.reason, this.#parts.buttons),
        this.#parts.tabs, this.#parts.panel);
    this.#parts.tabs.addEventListener('keydown', (event) => {
      const step = {ArrowLeft: -1, ArrowRight: 1}[event.key];
      if (!step) return;
      const links = [...this.#parts.tabs.children];
      const next =
          links[(links.indexOf(document.activeElement) + step + links.length) % links.length];
      next.focus();
      next.click();
    });
  }

  #showTab() {
    for (const link of this.#parts.tabs.children) {
      const chosen = link.dataset.tab === this.tab;
      link.setAttribute('aria-selected', String(chosen));
      link.tabIndex = chosen ? 0 : -1;
    }
    this.#parts.panel.setAttribute('aria-labelledby', `tab-${this.tab}`);
    this.#parts.panel.dataset.tab = this.tab;
    this.#logs?.close();
    this.#logs = null;
    this.#drawn = null;
    this.#parts.panel.replaceChildren();
    if (this.tab === 'logs') {
      this.#logs = new LogView(this.name);
      this.#parts.panel.replaceChildren(this.#logs.node);
    } else if (this.tab === 'timeline') {
      this.#loadTimeline();
    }
  }

  // Called whenever children have changed.
  refresh() {
    if (!this.isOpen) return;
    const child = this.#store.children.get(this.name);
    if (!child) {
      this.#drawMissing();
      return;
    }
    if (child === this.#drawn) return;
    const before = this.#drawn;
    this.#drawn = child;
    this.#gone = false;
    if (before?.state !== child.state) this.#parts.state.replaceChildren(stateElement(child.state));
    setText(this.#parts.reason, child.reason ?? '');
    this.#parts.reason.dataset.state = child.state;
    this.#drawButtons(child);
    if (this.tab === 'overview') this.#drawOverview(child);
    else if (this.tab === 'spec') this.#drawSpec(child);
    else if (this.tab === 'runs') this.#loadRuns(child);
  }

  tick() {
    if (this.isOpen) tickTimes(this.#drawer);
  }

  #drawMissing() {
    if (!this.#store.loaded || this.#gone) return;
    this.#gone = true;
    this.#drawn = null;
    this.#parts.state.replaceChildren();
    this.#parts.buttons.replaceChildren();
    setText(this.#parts.reason, 'There is no child of this name now. It may have been removed.');
    if (this.tab !== 'timeline' && this.tab !== 'logs') this.#parts.panel.replaceChildren();
  }

  #drawButtons(child) {
    const ended = ['stopped', 'completed', 'failed'].includes(child.state);
    const stopped = child.desired === 'stopped';
    const wanted = [
      stopped || (ended && !child.schedule) ? ['start', 'Start'] : ['stop', 'Stop'],
      child.schedule && !stopped ? ['trigger', 'Run now'] : null,
      child.schedule && (child.schedule.paused ? ['resume', 'Resume'] : ['pause', 'Pause']),
      ended || child.schedule ? null : ['restart', 'Restart'],
      child.state === 'running' && child.spec.reload ? ['reload', 'Reload'] : null,
      ended || child.schedule || child.spec.placement?.same_node_as ? null : ['move', 'Move'],
      child.failed_run ? ['dismiss', 'Dismiss failure'] : null,
      child.spec.service ? null : ['remove', 'Remove'],
    ].filter((action) => action && may(action[0] === 'remove' ? 'deploy' : 'operate', child));
    const key = wanted.map(([kind]) => kind).join();
    if (this.#parts.buttons.dataset.key === key && this.#parts.buttons.firstChild) return;
    this.#parts.buttons.dataset.key = key;
    const focused = this.#parts.buttons.contains(document.activeElement);
    this.#parts.buttons.replaceChildren(...wanted.map(([kind, label]) => element('button', {
      type: 'button',
      class: kind === 'remove' ? 'button danger-quiet'
          : kind === 'start'   ? 'button primary'
                               : 'button',
      'data-action': kind,
      onclick: () => this.#actions.child(kind, this.name)
    },
                                                          label)));
    if (focused) this.#parts.buttons.firstChild?.focus();
  }

  #drawOverview(child) {
    const spec = child.spec;
    const exit = child.last_exit;
    const portsOf = Object.entries(child.ports ?? {}).map(([label,
      port]) => `${label} ${child.address ?? ''}:${port}`);
    const rows = [
      spec.service
          ? ['Replica of', element('a', {href: serviceAddress(spec.service)}, spec.service)]
          : null,
      [
        'Node',
        child.node
            ? element('a', {href: `#/children?node=${encodeURIComponent(child.node)}`}, child.node)
            : '–'
      ],
      spec.placement?.same_node_as
          ? [
              'Same node as',
              element('a', {href: `#/child/${encodeURIComponent(spec.placement.same_node_as)}`},
                  spec.placement.same_node_as)
            ]
          : null,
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
      ['Desired', child.desired ?? '–'],
      ['Ready', child.ready ? 'yes' : 'no'],
      child.handoff || child.handoff_reason
          ? ['Hand-off', [child.handoff, child.handoff_reason].filter(Boolean).join(': ')]
          : null,
      child.status_text ? ['Says', child.status_text] : null,
      child.reload ? ['Last reload', child.reload.reason || child.reload.state] : null,
      [
        'Supervisor',
        element('a', {href: `#/children?supervisor=${encodeURIComponent(spec.supervisor)}`},
            spec.supervisor)
      ],
      spec.description ? ['Description', spec.description] : null,
      ['Command', element('code', {class: 'command'}, commandText(spec.command))],
      ...(spec.artifacts ?? [])
          .map((artifact) => ['Artifact',
                   element('code', {class: 'command'}, artifact.url ??
                       (artifact.blob ? `blob ${artifact.blob}` : `${artifact.to} (inline text)`))]),
      ...daemonRows(spec),
      portsOf.length ? ['Ports', portsOf.join(', ')] : null,
      spec.channel ? ['Channel', `yes: brood call ${spec.name} '…'`] : null,
      child.groups?.length ? ['Groups', child.groups.join(', ')] : null,
      ...Object.entries(spec.secrets ?? {}).map(([name,
        secret]) => ['Secret', `${name}, set at ${secret.set_at}`]),
      ['Restart policy', describeRestart(spec)],
      ['Readiness', describeCheck(spec.ready)],
      spec.health ? ['Health check', describeCheck(spec.health)] : null,
      ['Epoch', `${child.epoch ?? '–'}, incarnation ${child.incarnation ?? '–'}`],
      ['Fence', child.fence ? String(child.fence) : '–'],
      spec.service ? ['Revision', String(child.revision ?? '–')]
                   : ['Generation', String(child.generation ?? '–')],
      [
        'Containment',
        child.containment === 'weak' ? 'weak (a process that calls setsid escapes)'
                                     : child.containment ?? '–'
      ],
      spec.limits ? ['Limits', describeLimits(spec.limits, child.limits_in_force ?? [])] : null,
      ['Indexes', `created ${child.create_index ?? '–'}, modified ${child.modify_index ?? '–'}`],
    ].filter(Boolean);
    this.#parts.panel.replaceChildren(element('dl', {class: 'fields'},
        ...rows.flatMap(([label, value]) => [element('dt', {}, label), element('dd', {}, value)])));
  }

  #drawSpec(child) {
    const text = JSON.stringify(child.spec, null, 2);
    if (this.#parts.panel.firstChild?.textContent === text) return;
    this.#parts.panel.replaceChildren(
        element('pre', {class: 'json', tabindex: '0', 'aria-label': 'Spec as JSON'}, text));
  }

  async #loadRuns(child) {
    const note = (text) => element('p', {class: 'empty-line'}, text);
    const content = await request('GET', `${childPath(this.name)}/runs`)
                        .then(({body}) => body.items.length ? runList(this.name, body.items)
                                                            : note('It has no runs.'),
                            (error) => note(error.message));
    if (this.#drawn === child && this.tab === 'runs') this.#parts.panel.replaceChildren(content);
  }

  async #loadTimeline() {
    const {name} = this;
    const list = element('ol', {class: 'events'});
    this.#parts.panel.replaceChildren(element('p', {class: 'empty-line'}, 'Reading…'));
    try {
      const {body} = await request('GET', `${childPath(name)}/events?limit=1000`);
      if (this.name !== name || this.tab !== 'timeline') return;
      const events = [...(body.items ?? body)].reverse();
      list.append(...events.map((event) => eventItem(event, {named: false})));
      this.#parts.panel.replaceChildren(events.length
              ? list
              : element('p', {class: 'empty-line'}, 'Nothing is remembered of it.'));
    } catch (error) {
      if (this.name === name && this.tab === 'timeline') {
        this.#parts.panel.replaceChildren(element('p', {class: 'empty-line'}, error.message));
      }
    }
  }

  // The stream has brought events; those of this child go on top of its timeline.
  addEvents(events) {
    if (!this.isOpen || this.tab !== 'timeline') return;
    if (events.some((event) => event.topic === 'child' && event.name === this.name))
      this.#loadTimeline();
  }
}

function describeCheck(check) {
  if (!check) return '–';
  const where = check.port ? `, port ${check.port}` : '';
  const path = check.type === 'http' ? `, path ${check.path}` : '';
  const command = check.command?.length ? `: ${commandText(check.command)}` : '';
  const often = check.interval_ms
      ? `, every ${check.interval_ms} ms, ${check.failures} failures in a row restart it`
      : '';
  return `${check.type}${where}${path}${command}${often}`;
}

// The fields of docs/daemons.md that the spec has.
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
  const labels = {permanent: 'always', transient: 'unless it ends well'};
  const restarts = `${spec.restart} (started again ${labels[spec.restart] ?? ''})`;
  if (spec.restart === 'temporary') {
    if (!spec.retries) return `${spec.restart} (one attempt for each run)`;
    return `${spec.restart} (up to ${spec.retries + 1} attempts for each run)`;
  }
  const parts = [restarts, `after ${max} times in ${formatDuration(within)} on another node`];
  if (spec.backoff?.min_ms) parts.push(`waits at least ${formatDuration(spec.backoff.min_ms)}`);
  if (Number.isInteger(spec.retries)) parts.push(`at most ${spec.retries} retries in a row`);
  return parts.join('; ');
}

// Each limit, and while the child runs, the mechanism that enforces it.
function describeLimits(limits, inForce) {
  const by = Object.fromEntries(inForce.map((word) => word.split(':')));
  const parts = {
    memory: limits.memory_bytes && `${formatNumber(limits.memory_bytes / 2 ** 20)} MiB of memory`,
    cpu: limits.cpu_millis && `${limits.cpu_millis / 1000} processors`,
    pids: limits.pids && `${formatNumber(limits.pids)} processes`,
    nofile: limits.nofile && `${formatNumber(limits.nofile)} open files`,
  };
  const labels = {none: ' (not in force on this node)'};
  return Object.entries(parts)
             .filter(([, text]) => text)
             .map(([name, text]) => text + (by[name] ? labels[by[name]] ?? ` (${by[name]})` : ''))
             .join(', ') ||
      '–';
}
