// workload.js — the page of a service, or of a child that is no replica: its rollout, usage,
// replicas, log and spec.

import {may} from './access.js';
import {applicationPath} from './api.js';
import {Editor} from './editor.js';
import {applicationAddress, childLink, element, formatNumber, reasonOf, redraw, releaseLink, stateElement, tableElement, tag} from './format.js';
import {KeyGrid, KeysView} from './keys.js';
import {LogView} from './logs.js';
import {home, note, Page} from './page.js';
import {byNames} from './searches.js';
import {buttonsOf, factsOf, readyText, serviceAction} from './services.js';
import {replicaSquares} from './squares.js';
import {releaseMarks, TrafficChart} from './traffic.js';
import {totalUsage, usageGraphs, watchUsage} from './usage.js';

const tabs = {
  overview: 'Overview',
  keys: 'Keys',
  logs: 'Log',
  spec: 'Spec'
};
const replicas_shown = 100;
const by_name = new Intl.Collator('en', {numeric: true});

const applicationName = (service) => service.release?.application ?? service.name;

export class WorkloadPage extends Page {
  #store;
  #rollouts;
  #content = null; // of the tab: it has `node`, and may have draw(service) and close()

  constructor(store, rollouts) {
    super('workload', tabs);
    this.#store = store;
    this.#rollouts = rollouts;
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

  // Called whenever children, services or rollouts have changed.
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
    const application = applicationName(service);
    this.drawTrail([home, [application, applicationAddress(application)]]);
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
    return new Overview(this.#store, this.#rollouts, service);
  }
}

class Overview {
  #store;
  #rollouts;
  #rollout = element('ul', {class: 'cards'});
  #graphs = element('div', {class: 'graphs'});
  #replicas = element('div', {class: 'replicas'});
  #squares = element('div', {class: 'replica-squares'});
  #grid; // null unless the service has keys
  #chart;
  #stopUsage;

  constructor(store, rollouts, {name, single, on_demand}) {
    this.#store = store;
    this.#rollouts = rollouts;
    this.#grid = on_demand ? new KeyGrid(store) : null;
    this.#chart = new TrafficChart(`${single ? 'child' : 'service'}/${name}`);
    this.#stopUsage = watchUsage(
        single ? {name} : {service: name}, (body, error) => this.#drawUsage(body, error));
    this.node = element('div', {class: 'workload'}, this.#rollout, this.#grid?.node ?? this.#squares,
        this.#chart.node, this.#graphs, this.#replicas);
  }

  close() {
    this.#stopUsage();
    this.#chart.close();
    this.#grid?.close();
    this.#store.resources.watch('releases', null);
  }

  #drawUsage(body, error) {
    const why = error || body.nodes.find((node) => node.error)?.error;
    this.#graphs.replaceChildren(
        ...(body?.children.length ? usageGraphs(totalUsage(body.children), null, null) : []),
        ...(why ? [note(`Usage is incomplete: ${why}`)] : []));
  }

  // Canaries and replicas that are not ready come first, so that a long list still shows them.
  draw(service) {
    const history = `${applicationPath(applicationName(service))}/releases`;
    this.#chart.setMarks(releaseMarks(this.#store.resources.watch('releases', history)?.items ?? []));
    const rollout = this.#rollouts.drawLatest(this.#rollout, service);
    const hasCanaries = rollout && !rollout.ended_at && !rollout.promoted;
    const steps = hasCanaries ? rollout.children.filter((step) => step.canary) : [];
    const canaries = new Set(steps.map((step) => step.name));
    const {searches} = this.#store;
    const found =
        searches.watch('replicas', {workload: service.name, sort: 'state', limit: replicas_shown});
    if (!found) return;
    const {matches} = found;
    this.#grid?.draw(service, found);
    searches.watch('canaries', matches > replicas_shown ? byNames([...canaries]) : null);
    const all = [...this.#store.children.values()]
                    .filter((child) => (child.spec.service ?? child.name) === service.name)
                    .map((child) => ({...child, spec: null, canary: canaries.has(child.name)}))
                    .sort((a, b) => b.canary - a.canary || a.ready - b.ready ||
                            by_name.compare(a.name, b.name));
    const shown = all.slice(0, replicas_shown);
    redraw(this.#squares, shown, () => replicaSquares(shown));
    redraw(this.#replicas, [shown, matches], () => {
      if (matches === 0) return this.#grid ? [] : [note('There are no replicas.')];
      const headings = [this.#grid ? 'Key' : 'Replica', 'State', 'Node', 'Release', 'Restarts'];
      const rest = element('a', {href: `#/search?workload=${encodeURIComponent(service.name)}`},
          `List all ${formatNumber(matches)}`);
      return [tableElement(headings, shown.map(replicaCells)), matches > shown.length ? rest : ''];
    });
  }
}

function replicaCells(child) {
  return [
    element('span', {}, childLink(child.name), ' ', tag(child.canary && 'canary')),
    element('div', {}, stateElement(child.state), element('p', {}, reasonOf(child))),
    child.node ?? '–',
    releaseLink(child.release),
    formatNumber(child.restarts),
  ];
}
