// services.js — the list of services. While the table of children is filtered by a service, only
// that service is listed, with its actions and revisions.

import {may} from './access.js';
import {act, read, servicePath} from './api.js';
import {updateList} from './cluster.js';
import {confirmAction} from './dialogs.js';
import {commandText, element, formatNumber, redraw, serviceAddress, setText, stateElement, tickTimes, timeElement} from './format.js';

const actions = {
  scale: {
    label: 'Scale…',
    right: 'deploy',
    fits: (service) => !service.per_node && !service.on_demand && !service.single,
    done: 'is being scaled',
    text: 'A lower count removes the replicas with the highest numbers. ' +
        'The next “brood apply” resets the count to the value in the manifest.'
  },
  restart: {
    label: 'Restart…',
    right: 'operate',
    fits: (service) =>
        service.desired === 'running' && !service.deployment && !service.spec.schedule,
    done: 'is being restarted',
    text: 'The replicas are restarted a few at a time. If a replica fails, the restart stops.'
  },
  rollback: {
    label: 'Roll back…',
    right: 'deploy',
    fits: (service) => service.revision > 1,
    done: 'is being rolled back',
    text: 'All replicas return to the previous revision that ran well. ' +
        'If a deployment is in progress, the whole deployment is rolled back.'
  },
  stop: {
    label: 'Stop…',
    right: 'operate',
    fits: (service) => service.desired === 'running',
    done: 'is being stopped',
    text: 'All replicas are stopped at once, and stay stopped until they are started again.'
  },
  start: {
    label: 'Start',
    right: 'operate',
    fits: (service) => service.desired === 'stopped' || service.ready < service.replicas,
    done: 'is being started'
  },
};

export class ServicesView {
  #store;
  #selected = '';
  #revisions = {key: '', items: [], error: ''}; // of the selected service, as of `key`

  // `perform(request, done)` runs a request and tells the user its outcome.
  constructor(store, perform) {
    this.#store = store;
    this.perform = perform;
  }

  // '' selects none.
  select(name) {
    if (name === this.#selected) return;
    this.#selected = name;
    this.#store.selectService(name);
    this.#revisions = {key: '', items: [], error: ''};
    this.draw();
  }

  tick() {
    tickTimes(document.getElementById('services'));
  }

  draw() {
    const {services, loaded} = this.#store;
    const selected = services.get(this.#selected);
    const shown = this.#selected ? [selected].filter(Boolean) : [...services.values()];
    document.getElementById('services').hidden = services.size === 0 && !this.#selected;
    document.getElementById('services-all').hidden = !this.#selected;
    document.getElementById('services-missing').hidden = !loaded || shown.length > 0;
    setText(document.getElementById('services-count'), formatNumber(services.size));
    const list = document.getElementById('service-list');
    list.toggleAttribute('data-selected', Boolean(selected));
    updateList(list, shown, (service) => service.name, newCard,
        (card, service) => this.#fill(card, service, service === selected));
    if (selected) this.#loadRevisions(selected);
  }

  async #loadRevisions({name, create_index, revision, ran_well}) {
    const key = [name, create_index, revision, ran_well].join();
    if (key === this.#revisions.key) return;
    const revisions = this.#revisions = {...this.#revisions, key, error: ''};
    try {
      revisions.items = (await read(`${servicePath(name)}/revisions`)).body.items;
      this.draw();
    } catch (error) {
      // The next poll draws this, and tries again.
      Object.assign(revisions, {key: '', error: error.message});
    }
  }

  #fill(card, service, isSelected) {
    const part = (name) => card.querySelector(`.service-${name}`);
    redraw(part('state'), service.state, () => [stateElement(service.state)]);
    setText(part('ready'), `${formatNumber(service.ready)}/${formatNumber(service.count)} ready`);
    setText(part('facts'), factsOf(service));
    const offered = Object.keys(actions).filter(
        (kind) => isSelected && actions[kind].fits(service) && may(actions[kind].right, service));
    redraw(part('buttons'), offered, () => offered.map((kind) => this.#button(kind, service.name)));
    const {items, error} = isSelected ? this.#revisions : {items: [], error: ''};
    setText(part('error'), error);
    redraw(part('revisions'), [items, service.revision, service.mixed],
        () => items.map((revision) => this.#revisionItem(service, revision)));
  }

  #button(kind, name, revision) {
    const onclick = () => this.act(kind, name, revision);
    return element('button', {type: 'button', class: 'button small', 'data-action': kind, onclick},
        revision ? 'Roll back to this revision…' : actions[kind].label);
  }

  #revisionItem(service, {revision, at, deployment, spec, ran_well, returns_to}) {
    const isCurrent = revision === service.revision;
    const tags =
        [isCurrent && 'current', ran_well && 'ran well', returns_to && `back to ${returns_to}`];
    return element('li', {'data-revision': revision}, element('strong', {}, `Revision ${revision}`),
        ...tags.filter(Boolean).map((tag) => element('span', {class: 'tag'}, tag)),
        element(
            'span', {class: 'card-detail'}, deployment ? `${deployment}, ` : '', timeElement(at)),
        element('code', {title: commandText(spec.command)}, commandText(spec.command)),
        (!isCurrent || service.mixed) && may(actions.rollback.right, service)
            ? this.#button('rollback', service.name, revision)
            : null);
  }

  // Asks for a confirmation, then sends the request. `revision` is the target of a rollback.
  async act(kind, name, revision) {
    const {label, done, text} = actions[kind];
    const confirm = label.replace('…', '');
    const count = this.#store.services.get(name)?.count;
    const field = kind === 'scale'
        ? element('input', {type: 'number', min: 0, required: true, value: count})
        : null;
    const confirmed = !text || await confirmAction({
      title: `${confirm} ${name}?`,
      text: revision ? `All replicas return to revision ${revision}.` : text,
      confirm,
      danger: kind === 'stop' || kind === 'rollback',
      field,
      fieldLabel: 'Replicas'
    });
    if (!confirmed) return;
    const body = field ? {count: field.valueAsNumber} : revision && {revision};
    await this.perform(() => act(`${servicePath(name)}/${kind}`, body),
        (response) =>
            (response.body.action === 'none' ? `${name} needs no change.` : `${name} ${done}.`));
  }
}

function newCard({name}) {
  const part = (tag, id, ...content) => element(tag, {class: `service-${id}`}, ...content);
  return element('li', {class: 'card service'},
      part('div', 'head', element('a', {class: 'card-name', href: serviceAddress(name)}, name),
          part('span', 'state'), part('span', 'ready'), part('span', 'facts')),
      part('div', 'buttons'), part('p', 'error'), part('ol', 'revisions'));
}

function factsOf(service) {
  return [
    `revision ${service.revision}`,
    service.outdated && `${formatNumber(service.outdated)} outdated`,
    service.surplus && `${formatNumber(service.surplus)} surplus`,
    service.per_node && 'one per node',
    service.on_demand && `on demand, ${formatNumber(service.sleeping)} asleep`, service.deployment
  ].filter(Boolean)
      .join(', ');
}
