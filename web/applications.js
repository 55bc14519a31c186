// applications.js — the list of applications with their workloads, and the page of one application.

import {may} from './access.js';
import {act, applicationPath, remove} from './api.js';
import {updateList} from './cluster.js';
import {confirmAction, perform} from './dialogs.js';
import {Page, note} from './page.js';
import {applicationAddress, childLink, commandLine, element, formatNumber, redraw, releaseLink, releaseText, serverUrl, setText, stateElement, tableElement, timeElement, workloadLink} from './format.js';
import {planList, sentenceList} from './plan.js';
import {drawReleases, jobResult, rollBack} from './releases.js';
import {readyText} from './services.js';
import {countFailing, workloadSquares} from './squares.js';
import {releaseMarks, TrafficChart} from './traffic.js';

const page_size = 100;
const workloads_listed = 20; // of each application in the overview

const tabs = {
  overview: 'Overview',
  releases: 'Releases',
  secrets: 'Secrets'
};

function sizeText(workload) {
  const {kind, ready, sleeping} = workload;
  if (kind === 'job' || kind === 'scheduled_job') return kind.replace('_', ' ');
  if (kind !== 'on_demand') return readyText(workload);
  const failing = countFailing(workload.replicas);
  return `${formatNumber(ready)} ready, ${formatNumber(sleeping)} asleep` +
      (failing > 0 ? `, ${formatNumber(failing)} failing` : '');
}

function workloadRow(workload) {
  return element('div', {class: 'workload-row', 'data-name': workload.name},
      workloadLink(workload.name), stateElement(workload.state),
      element('span', {class: 'workload-size'}, sizeText(workload)), workloadSquares(workload),
      element('span', {class: 'release-links'}, ...workload.releases.map(releaseLink)));
}

// Finished one-off jobs can be many, and must not displace what is running.
const jobsLast =
    (workloads) => [...workloads].sort((a, b) => (a.kind === 'job') - (b.kind === 'job'));

function cardContent({name, release, workloads}) {
  const rows = jobsLast(workloads).slice(0, workloads_listed).map(workloadRow);
  if (workloads.length === 1 && workloads[0].name === name) return rows;
  const href = applicationAddress(name);
  const head = element('div', {class: 'card-line'}, element('a', {class: 'card-name', href}, name),
      element('span', {class: 'card-detail'}, release?.message?.split('\n')[0]));
  if (workloads.length > rows.length) rows.push(element('a', {href}, 'More workloads'));
  return [head, ...rows];
}

export class ApplicationsView {
  #store;
  #cursor = null; // of the page that is shown; null for the first
  #chart = null; // while the view is visible

  constructor(store) {
    this.#store = store;
    document.getElementById('applications-empty').append(
        element('p', {class: 'empty-title'}, 'No applications yet'),
        element('p', {}, 'Choose “New workload”, or start a process from a terminal:'),
        commandLine(`brood run --server ${serverUrl} hello -- /bin/sh -c ` +
            `'while :; do date; sleep 5; done'`));
  }

  // The chart of all requests is polled only while it can be seen.
  setVisible(isVisible) {
    if (isVisible === Boolean(this.#chart)) return;
    this.#chart?.close();
    this.#chart = isVisible ? new TrafficChart('') : null;
    if (!isVisible) return;
    document.getElementById('application-list').before(this.#chart.node);
    this.draw();
  }

  draw() {
    const cursor = this.#cursor ? `&cursor=${encodeURIComponent(this.#cursor)}` : '';
    const path = `v1/applications?jobs=false&limit=${page_size}${cursor}`;
    const found = this.#store.resources.watch('list', path);
    const {items = [], next_cursor = null} = found ?? {};
    const more = document.getElementById('applications-more');
    more.hidden = !this.#cursor && !next_cursor;
    setText(more, next_cursor ? 'Next page' : 'First page');
    more.onclick = () => {
      this.#cursor = next_cursor;
      this.draw();
    };
    document.getElementById('applications-empty').hidden =
        !found?.items || items.length > 0 || !more.hidden;
    this.#chart?.setMarks(
        items.flatMap(({name, release}) => releaseMarks(release ? [release] : [], `${name}@`)));
    updateList(document.getElementById('application-list'), items, ({name}) => name,
        () => element('li', {class: 'card application'}),
        (card, application) => redraw(card, application, () => cardContent(application)));
  }
}

export class ApplicationPage extends Page {
  #store;
  #rollouts;
  #cards = null; // the latest rollout, or the releases
  #details = null;
  #chart = null;

  constructor(store, rollouts) {
    super('application', tabs);
    this.#store = store;
    this.#rollouts = rollouts;
  }

  enterTab() {
    this.#cards = element('ul', {class: 'cards'});
    this.#details = element('div', {class: 'application-details'});
    if (this.tab === 'overview') this.#chart = new TrafficChart(`application/${this.name}`);
    this.parts.panel.append(this.#cards, this.#chart?.node ?? '', this.#details);
  }

  leaveTab() {
    this.#store.resources.watch('application', null);
    this.#store.resources.watch('releases', null);
    this.#chart?.close();
    this.#chart = null;
  }

  refresh() {
    if (!this.isOpen) return;
    const path = applicationPath(this.name);
    const application = this.#store.resources.watch('application', path);
    if (!application) return;
    this.parts.panel.hidden = Boolean(application.error);
    if (application.error) {
      this.drawHead({reason: application.error});
      return;
    }
    const mayDeploy = this.#mayDeploy(application);
    this.drawHead({reason: runningText(application)}, mayDeploy ? buttonsOf(application) : [],
        (kind) => applicationAction(kind, application.name));
    const releases = this.#store.resources.watch('releases', `${path}/releases`)?.items ?? [];
    this.#chart?.setMarks(releaseMarks(releases));
    if (this.tab === 'releases') {
      drawReleases(this.#cards, application, releases, mayDeploy);
    } else if (this.tab === 'secrets') {
      redraw(this.#details, application.secrets, () => secretsContent(application));
    } else {
      const {rollout, release} = application;
      this.#rollouts.drawLatest(this.#cards, {rollout: rollout ?? release?.rollout});
      redraw(this.#details, application, () => overviewContent(application));
    }
  }

  #mayDeploy({name: application, workloads}) {
    const names = workloads.length > 0 ? workloads.map(({name}) => name) : [application];
    return names.every((name) => may('deploy', this.#store.workload(name, application)));
  }
}

function runningText({removed, running, release}) {
  if (removed) return 'This application was removed.';
  if (running.length > 1) return `Its workloads have ${running.map(releaseText).join(' and ')}.`;
  const label = running[0] ?? release;
  if (!label) return '';
  const message = label.message ? `: ${label.message.split('\n')[0]}` : '';
  return `At ${releaseText(label)}${message}`;
}

function buttonsOf({rollback_target, removed}) {
  const buttons = [];
  if (rollback_target) buttons.push(['rollback', 'Roll back…']);
  if (!removed) buttons.push(['remove', 'Remove…'], ['restart', 'Restart…']);
  return buttons;
}

async function restartApplication(name) {
  const send = (query) => act(`${applicationPath(name)}/restart${query}`);
  const confirmed = await confirmAction({
    title: `Restart ${name}?`,
    text: 'The workloads are restarted in one rollout, dependencies first.',
    confirm: 'Restart',
    dryRun: send,
    describe: ({workloads}) => sentenceList(workloads.map((workload) => `Restart ${workload}`))
  });
  if (confirmed) await perform(() => send(confirmed.query), `${name} is being restarted.`);
}

async function applicationAction(kind, name) {
  if (kind === 'restart') return restartApplication(name);
  if (kind === 'rollback') return rollBack(name, applicationPath(name));
  const send = (query) => remove(applicationPath(name) + query);
  const confirmed = await confirmAction({
    title: `Remove ${name}?`,
    text: 'All workloads of the application are stopped and deleted.',
    confirm: 'Remove',
    danger: true,
    dryRun: send,
    describe: planList
  });
  if (confirmed) await perform(() => send(confirmed.query), `${name} is being removed.`);
}

function overviewContent({name, workloads, more_workloads_after, jobs}) {
  const content = [];
  if (workloads.length > 0)
    content.push(element('h3', {}, 'Workloads'), ...jobsLast(workloads).map(workloadRow));
  if (more_workloads_after) {
    const href = `#/search?application=${encodeURIComponent(name)}`;
    content.push(element('a', {href}, 'List all of its children'));
  }
  if (jobs.length > 0) {
    const cells = (job) => [childLink(job.name, 'runs'), jobResult(job), releaseLink(job.release)];
    content.push(element('h3', {}, 'Jobs of releases'),
        tableElement(['Job', 'Result', 'Release'], jobs.map(cells)));
  }
  return content;
}

function secretsContent({secrets}) {
  if (secrets.length === 0) return [note('This application has no secrets.')];
  const cells = ({name, used_by, changed_at}) => [element('code', {}, name),
      used_by.join(', ') || 'no workload', timeElement(changed_at)];
  return [
    tableElement(['Name', 'Used by', 'Changed'], secrets.map(cells)),
    note('Values cannot be read. Change one with “brood secret set”.')
  ];
}
