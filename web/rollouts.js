// rollouts.js — rollouts: how far each is, what fails and why, and the buttons that steer it.

import {may} from './access.js';
import {act, read} from './api.js';
import {updateList} from './cluster.js';
import {confirmAction, perform} from './dialogs.js';
import {applicationAddress, childLink, commitElement, element, formatNumber, redraw, setText, stateElement, tickTimes, timeElement, workloadLink} from './format.js';
import {sentenceList} from './plan.js';
import {rollBack} from './releases.js';
import {byNames} from './searches.js';

const listed_max = 20;
const detailed_max = 5; // each costs a request a second while it is under way
const in_progress_max = 6; // children that are named
const recorded_max = 20; // children that are named for each result
const refresh_ms = 1000;

const pathOf = (id) => `v1/rollouts/${encodeURIComponent(id)}`;
const isActive = (rollout) => ['running', 'paused'].includes(rollout.state);
const describeProgress = ({done, total, workloads}) =>
    sentenceList([`${workloads.join(', ')}: ${done} of ${total} steps are done.`]);

// The newest and the active ones. A rollback is followed by the rollout that it undoes, which says
// what has failed.
function currentOf(rollouts) {
  const leading = rollouts.filter((one, at) => at === 0 || isActive(one));
  const undone = new Set(leading.map((one) => one.rollback_of));
  return rollouts.filter((one) => leading.includes(one) || undone.has(one.id));
}

const actions = {
  pause: {label: 'Pause', done: 'is paused', fits: (one) => one.state === 'running'},
  resume: {
    label: 'Resume',
    done: 'is resumed',
    fits: (one) => one.state === 'paused' && !one.awaits_promotion
  },
  promote: {
    label: 'Promote…',
    done: 'is promoted',
    fits: (one) => one.awaits_promotion,
    describe: describeProgress,
    warning: 'All remaining replicas get the new release.'
  },
  abort: {
    label: 'Abort…',
    done: 'is aborted',
    fits: isActive,
    describe: describeProgress,
    warning: 'The rollout stops. Each child keeps its current spec, old or new.'
  },
  rollback: {
    label: 'Roll back…',
    fits: (one) => one.releases.length > 0 && one.state !== 'rolled_back' && !one.automatic &&
        !one.superseded_by
  },
};

export class RolloutsView {
  #rollouts = []; // newest first
  #opened = new Set(); // ids that the user has asked the details of
  #timer = null;
  #stale = false;
  #store;
  #loaded;

  // `loaded()` is called whenever they have been read.
  constructor(store, loaded) {
    this.#store = store;
    this.#loaded = loaded;
  }

  // A rollout need not have an application, so the token's scope is checked for each workload.
  #maySteer(id) {
    const {workloads, application} = this.#rollouts.find((one) => one.id === id) ?? {};
    const find = (name) => this.#store.workload(name, application);
    return (workloads?.length ? workloads : ['']).every((name) => may('deploy', find(name)));
  }

  // Reads them again soon, one read at a time. Between rollouts it sends no requests.
  refresh(delayMs = 100) {
    this.#stale = true;
    this.#timer ??= setTimeout(async () => {
      this.#stale = document.hidden;
      try {
        if (!document.hidden) await this.#load();
      } catch (error) {
        this.#stale ||= error.status === 0 || error.status >= 500; // the header reports these
      }
      this.#timer = null;
      if (this.#stale || this.#rollouts.some(isActive)) this.refresh(refresh_ms);
    }, delayMs);
  }

  // Scrolls to its card, which has the output of the failing children and the buttons.
  reveal(id) {
    const card = document.querySelector(`#rollout-list [data-id="${CSS.escape(id)}"]`);
    card?.scrollIntoView({block: 'center'});
    card?.querySelector('pre, button')?.focus({preventScroll: true});
  }

  tick() {
    tickTimes(document.getElementById('rollouts'));
  }

  async #load() {
    const pages = await Promise.all(['', '&state=running', '&state=paused'].map(
        (filter) => read(`v1/rollouts?limit=${listed_max}${filter}`)));
    const byId = new Map(pages.flatMap((page) => page.body.items).map((one) => [one.id, one]));
    const listed = [...byId.values()]
                       .filter((one) => one.total > 0 || one.state !== 'succeeded')
                       .sort((a, b) => b.create_index - a.create_index);
    const detailed = currentOf(listed).slice(0, detailed_max);
    this.#rollouts = await Promise.all(listed.map(async (one) => {
      if (!detailed.includes(one) && !this.#opened.has(one.id)) return one;
      return {...(await read(pathOf(one.id))).body, detailed: true};
    }));
    // maySteer needs their applications and groups.
    const workloads = may('deploy') ? [] : listed.flatMap((one) => one.workloads);
    this.#store.searches.watch('deployed', byNames(workloads));
    this.draw();
    this.#loaded();
  }

  // Draws the rollout `id`, or the newest of the workload `name`, into `list` and returns it, if it
  // is a recent one.
  drawLatest(list, {name, rollout: id}) {
    const latest = this.#rollouts.find((one) => one.id === id) ??
        this.#rollouts.find((one) => one.workloads.includes(name));
    if (latest && !latest.detailed && isActive(latest) && !this.#opened.has(latest.id)) {
      this.#opened.add(latest.id);
      this.refresh(0);
    }
    const undone = this.#rollouts.filter((one) => one.id === latest?.rollback_of);
    this.#drawCards(list, latest ? [latest, ...undone] : []);
    return latest;
  }

  #drawCards(list, shown) {
    updateList(list, shown, ({id}) => id, newCard, (card, one) => this.#fill(card, one));
  }

  // The overview shows only the cards with `data-attention`.
  draw() {
    const list = document.getElementById('rollout-list');
    this.#drawCards(list, this.#rollouts);
    document.getElementById('rollouts-empty').hidden = this.#rollouts.length > 0;
    const open = currentOf(this.#rollouts).filter((one) => one.state !== 'succeeded');
    for (const card of list.children)
      card.toggleAttribute('data-attention', open.some(({id}) => id === card.dataset.id));
  }

  #fill(card, one) {
    const part = (name) => card.querySelector(`.rollout-${name}`);
    const state = stateElement(stateOf(one));
    card.dataset.level = state.dataset.level;
    redraw(part('title'), stateOf(one), () => titleOf(one, state));
    const allowed = this.#maySteer(one.id);
    const applicable = Object.keys(actions).filter((name) => allowed && actions[name].fits(one));
    if (!one.detailed && (one.failing.length > 0 || hasTurnedBack(one)))
      applicable.unshift('details');
    redraw(part('buttons'), applicable, () => applicable.map((name) => this.#button(name, one.id)));
    part('progress').hidden = !isActive(one);
    Object.assign(card.querySelector('progress'), {max: one.total || 1, value: one.done});
    setText(part('count'), `${formatNumber(one.done)} of ${formatNumber(one.total)}`);
    const inProgress =
        one.children
            .filter((child) => isActive(one) && ['starting', 'watching'].includes(child.state))
            .slice(0, in_progress_max);
    redraw(part('steps'), inProgress, () => inProgress.map(stepItem));
    const record = [
      ...(hasTurnedBack(one) ? recordLines(one.children) : []),
      ...one.data.flatMap((data) => data.messages)
    ];
    redraw(part('record'), record, () => record.map((line) => element('li', {}, line)));
    const failing = one.detailed ? one.failing : [];
    // The reason repeats that of a failing child; after a failed rollback it says more.
    const shownBelow =
        one.state !== 'failed' && failing.some((child) => one.reason.endsWith(child.reason));
    setText(part('reason'), shownBelow ? '' : one.reason);
    redraw(part('failing'), failing, () => failing.map(failingItem));
  }

  #button(name, id) {
    const onclick = async () => {
      if (name === 'details') this.#opened.add(id);
      else await this.#steer(name, id);
      this.refresh(0);
    };
    return element('button', {type: 'button', class: 'button small', 'data-action': name, onclick},
        actions[name]?.label ?? 'Show details');
  }

  async #steer(name, id) {
    if (name === 'rollback') return rollBack(id, pathOf(id));
    const {label, done, warning, describe} = actions[name];
    const confirm = label.replace('…', '');
    const dryRun = () => act(`${pathOf(id)}/${name}?dry_run`);
    const danger = name === 'abort';
    const confirmation =
        {title: `${confirm} ${id}?`, text: warning, confirm, danger, dryRun, describe};
    if (warning && !(await confirmAction(confirmation))) return;
    await perform(() => act(`${pathOf(id)}/${name}`), `${id} ${done}.`);
  }
}

function newCard({id}) {
  const part = (tag, name, ...content) => element(tag, {class: `rollout-${name}`}, ...content);
  return element('li', {class: 'card rollout', 'data-id': id},
      part('div', 'head', part('p', 'title'), part('div', 'buttons')),
      part('div', 'progress', element('progress', {'aria-label': `Progress of ${id}`}),
          part('span', 'count')),
      part('p', 'reason'), part('ul', 'steps'), part('ul', 'record'), part('ul', 'failing'));
}

const stateOf = (one) =>
    (one.state === 'running' && !one.superseded_by ? 'rolling out' : one.status_text);

function titleOf(one, state) {
  const message = one.message?.split('\n')[0];
  const who = one.by && one.caller ? `${one.by} (${one.caller})` : one.by ?? one.caller;
  return [
    element('strong', {}, one.id),
    ...one.releases.map(
        ({application, number}) => element(
            'a', {href: applicationAddress(application)}, `${application} release ${number}`)),
    ...one.workloads.map(workloadLink), state,
    one.killed && element('span', {class: 'tag'}, `${one.killed} was killed`),
    one.stop_failure && element('span', {class: 'tag', title: one.stop_failure}, 'a stop failed'),
    one.state_lost && element('span', {class: 'tag'}, `${one.state_lost} lost its state`),
    one.kind !== 'apply' && element('span', {class: 'tag'}, one.kind),
    message && element('span', {}, message), commitElement(one.git_sha),
    element('span', {class: 'card-detail'}, who ? `${who}, ` : '', timeElement(one.created_at))
  ].filter(Boolean);
}

const stepItem = (child) =>
    element('li', {}, childLink(child.name), ` ${child.reason || child.state}`);

const hasTurnedBack = (one) =>
    one.state === 'rolled_back' || (one.outcome === 'pending' && Boolean(one.superseded_by));

const step_labels = {
  done: 'Done',
  failed: 'Failed',
  starting: 'Begun',
  watching: 'Begun',
  skipped: 'Skipped'
};

// One line for each result, such as "Done: migrate, web-0".
function recordLines(steps) {
  const byLabel = new Map();
  for (const step of steps) {
    const label = step_labels[step.state];
    if (!label) continue;
    if (!byLabel.has(label)) byLabel.set(label, []);
    byLabel.get(label).push(step.name);
  }
  return [...byLabel].map(([label, names]) => {
    const omitted = names.length - recorded_max;
    const rest = omitted > 0 ? ` and ${formatNumber(omitted)} more` : '';
    return `${label}: ${names.slice(0, recorded_max).join(', ')}${rest}`;
  });
}

function failingItem(child) {
  const detail = ` failed${child.node ? ` on ${child.node}` : ''}: ${child.reason}`;
  return element('li', {}, element('p', {}, childLink(child.name), detail),
      child.log_tail ? element('pre', {tabindex: '0'}, child.log_tail) : null);
}
