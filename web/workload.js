// workload.js — the page of a service, or of a child that is no replica: its rollout, usage,
// replicas, log, spec and revisions.

import {may} from './access.js';
import {read, readPages, servicePath} from './api.js';
import {Drawer, note} from './drawer.js';
import {Editor} from './editor.js';
import {childLink, commandText, element, formatNumber, reasonOf, redraw, stateElement, tableElement, timeElement} from './format.js';
import {KeysView} from './keys.js';
import {LogView} from './logs.js';
import {diffList} from './plan.js';
import {byNames} from './searches.js';
import {buttonsOf, factsOf, readyText, serviceAction} from './services.js';
import {totalUsage, usageGraphs, watchUsage} from './usage.js';

const tabs = {
  overview: 'Overview',
  keys: 'Keys',
  logs: 'Log',
  spec: 'Spec',
  revisions: 'Revisions'
};
const replicas_shown = 100;
const by_name = new Intl.Collator('en', {numeric: true});

const tag = (text) => (text ? element('span', {class: 'tag'}, text) : null);

export class WorkloadDrawer extends Drawer {
  #store;
  #deployments;
  #content = null; // of the tab: it has `node`, and may have draw(service) and close()

  constructor(store, deployments, closeDrawer) {
    super('workload', tabs, closeDrawer);
    this.#store = store;
    this.#deployments = deployments;
  }

  enterTab() {
    this.#store.selectService(this.name);
  }

  leaveTab() {
    this.#store.searches.watch('replicas', null);
    this.#store.searches.watch('canaries', null);
    this.#content?.close?.();
    this.#content = null;
  }

  close() {
    if (this.isOpen) this.#store.selectService('');
    super.close();
  }

  // Called whenever children, services or deployments have changed.
  refresh() {
    if (!this.isOpen) return;
    const service = this.#store.services.get(this.name);
    this.parts.tabs.querySelector('#tab-keys').hidden = !service?.on_demand;
    if (!service) {
      const missing = this.#store.missingService === this.name;
      this.drawHead(
          {reason: missing ? 'Workload not found. It may have been removed.' : 'Loading…'});
      this.leaveTab();
      this.parts.panel.replaceChildren();
      return;
    }
    this.drawHead({state: service.state, reason: `${readyText(service)}, ${factsOf(service)}`},
        buttonsOf(service), (kind) => serviceAction(kind, this.#store.services.get(this.name)));
    if (!this.#content) {
      this.#content = this.#newContent(service);
      this.parts.panel.replaceChildren(this.#content.node);
    }
    this.#content.draw?.(service);
  }

  #newContent(service) {
    if (this.tab === 'keys') return new KeysView(service);
    if (this.tab === 'logs') return new LogView(this.name, {merged: !service.single});
    if (this.tab === 'spec') return new Editor(this.name, may('deploy', service));
    if (this.tab === 'revisions') return new Revisions();
    return new Overview(this.#store, this.#deployments, service);
  }
}

class Overview {
  #store;
  #deployments;
  #rollout = element('ul', {class: 'cards'});
  #graphs = element('div', {class: 'graphs'});
  #replicas = element('div', {class: 'replicas'});
  node = element('div', {class: 'workload'}, this.#rollout, this.#graphs, this.#replicas);

  constructor(store, deployments, {name, single}) {
    this.#store = store;
    this.#deployments = deployments;
    this.close = watchUsage(
        single ? {name} : {service: name}, (body, error) => this.#drawUsage(body, error));
  }

  #drawUsage(body, error) {
    const why = error || body.nodes.find((node) => node.error)?.error;
    this.#graphs.replaceChildren(
        ...(body?.children.length ? usageGraphs(totalUsage(body.children), null, null) : []),
        ...(why ? [note(`Usage is incomplete: ${why}`)] : []));
  }

  // Canaries and replicas that are not ready come first, so that a long list still shows them.
  draw(service) {
    const deployment = this.#deployments.drawLatest(this.#rollout, service);
    const onTrial =
        deployment && !deployment.ended_at && !deployment.promoted && !deployment.rolling_back;
    const steps = onTrial ? deployment.children.filter((step) => step.canary) : [];
    const canaries = new Set(steps.map((step) => step.name));
    const {searches} = this.#store;
    const found =
        searches.watch('replicas', {workload: service.name, sort: 'state', limit: replicas_shown});
    if (!found) return;
    const {matches} = found;
    searches.watch('canaries', matches > replicas_shown ? byNames([...canaries]) : null);
    const all = [...this.#store.children.values()]
                    .filter((child) => (child.spec.service ?? child.name) === service.name)
                    .map((child) => ({...child, spec: null, canary: canaries.has(child.name)}))
                    .sort((a, b) => b.canary - a.canary || a.ready - b.ready ||
                            by_name.compare(a.name, b.name));
    const shown = all.slice(0, replicas_shown);
    redraw(this.#replicas, [shown, matches], () => {
      if (matches === 0) return [note('There are no replicas.')];
      const headings = ['Replica', 'State', 'Node', 'Revision', 'Restarts'];
      const rest = element('a', {href: `#/children?q=${encodeURIComponent(service.name)}`},
          `Find all ${formatNumber(matches)} in the table of children`);
      return [tableElement(headings, shown.map(replicaCells)), matches > shown.length ? rest : ''];
    });
  }
}

function replicaCells(child) {
  return [
    element('span', {}, childLink(child.name), ' ', tag(child.canary && 'canary')),
    element('div', {}, stateElement(child.state), element('p', {}, reasonOf(child))),
    child.node ?? '–',
    String(child.running_revision ?? child.revision),
    formatNumber(child.restarts),
  ];
}

class Revisions {
  #key = ''; // what was known of the workload when they were last requested
  node = element('div', {}, note('Loading…'));

  async draw(service) {
    const {name, create_index, revision, ran_well, mixed} = service;
    const key = [create_index, revision, ran_well, mixed].join();
    if (key === this.#key) return;
    this.#key = key;
    try {
      const deployments = [];
      const [revisions] = await Promise.all([
        read(`${servicePath(name)}/revisions`),
        readPages(`v1/deployments?about=service/${encodeURIComponent(name)}`,
            (page) => deployments.push(...page))
      ]);
      if (key !== this.#key) return;
      const byId = new Map(deployments.map((one) => [one.id, one]));
      const items =
          revisions.body.items.map((one) => revisionItem(service, one, byId.get(one.deployment)));
      this.node.replaceChildren(element('ol', {class: 'cards'}, ...items));
    } catch (error) {
      this.#key = ''; // the next poll tries again
      this.node.replaceChildren(note(error.message));
    }
  }
}

// `deployment` is undefined if the server no longer keeps it.
function revisionItem(service, {revision, at, spec, diff, ran_well, returns_to}, deployment = {}) {
  const isCurrent = revision === service.revision;
  // A deployment that is reversed makes a second revision, which its message does not describe.
  const {message, git_sha} = returns_to ? {} : deployment;
  const origin = [deployment.id, git_sha?.slice(0, 8), deployment.by ?? deployment.caller];
  const onclick = () => serviceAction('rollback', service, revision);
  const button =
      element('button', {type: 'button', class: 'button small', 'data-action': 'rollback', onclick},
          'Roll back to this…');
  return element('li', {class: 'card revision', 'data-revision': revision},
      element('div', {class: 'card-line'}, element('strong', {}, `Revision ${revision}`),
          tag(isCurrent && 'current'), tag(ran_well && 'ran well'),
          tag(returns_to && `back to ${returns_to}`),
          element('span', {class: 'card-detail'},
              ...origin.filter(Boolean).map((fact) => `${fact}, `), timeElement(at)),
          (!isCurrent || service.mixed) && may('deploy', service) ? button : null),
      message ? element('p', {}, message) : null,
      diff ? diffList(diff) : element('code', {}, commandText(spec.command)));
}
