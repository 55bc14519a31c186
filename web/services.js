// services.js — the list of services, and the actions on a workload.

import {may} from './access.js';
import {act, remove, servicePath} from './api.js';
import {updateList} from './cluster.js';
import {confirmAction, perform} from './dialogs.js';
import {element, formatNumber, plural, redraw, setText, stateElement, workloadAddress} from './format.js';
import {planList, sentenceList} from './plan.js';

// An action with a `text` needs a confirmation.
const actions = {
  scale: {
    label: 'Scale…',
    right: 'deploy',
    fits: (service) => !service.per_node && !service.on_demand && !service.single,
    done: 'is being scaled',
    describe: planList,
    text: 'A lower count removes the replicas with the highest numbers. ' +
        'The next “brood apply” resets the count to the value in the manifest.'
  },
  restart: {
    label: 'Restart…',
    right: 'operate',
    fits: (service) => service.desired === 'running' && !service.spec.schedule,
    done: 'is being restarted',
    describe: planList,
    text: 'The replicas are restarted a few at a time. If a replica fails, the restart stops.'
  },
  reload: {
    label: 'Reload…',
    right: 'operate',
    fits: ({desired, spec}) =>
        desired === 'running' && Boolean(spec.reload) && spec.restart !== 'temporary',
    done: 'is being reloaded',
    describe: planList,
    text: 'The replicas are reloaded a few at a time. If a replica fails, the reload stops.'
  },
  rollback: {
    label: 'Roll back…',
    right: 'deploy',
    fits: (service) => service.revision > 1,
    done: 'is being rolled back',
    describe: planList,
    text: 'The effects of jobs are not undone.'
  },
  stop: {
    label: 'Stop…',
    right: 'operate',
    fits: (service) => service.desired === 'running',
    done: 'is being stopped',
    describe: ({name, replicas}) => sentenceList([`Stop ${name}: ${plural(replicas, 'replica')}`]),
    text: 'All replicas are stopped at once, and stay stopped until they are started again.'
  },
  remove: {
    label: 'Remove…',
    right: 'deploy',
    fits: () => true,
    done: 'is being removed',
    text: 'All replicas are stopped at once, and the workload is deleted.'
  },
  // Last, because it comes and goes during a rollout, and must not move the other buttons.
  start: {
    label: 'Start',
    right: 'operate',
    fits: (service) => service.desired === 'stopped' || service.ready < service.replicas,
    done: 'is being started'
  },
};

// The actions to offer, as a list of [kind, label].
export function buttonsOf(service) {
  return Object.entries(actions)
      .filter(([, {fits, right}]) => fits(service) && may(right, service))
      .map(([kind, {label}]) => [kind, label]);
}

// Asks for a confirmation, then sends the request. `revision` is the target of a rollback.
export async function serviceAction(kind, {name, count}, revision) {
  const {label, done, text, describe} = actions[kind];
  const confirm = label.replace('…', '');
  const field = kind === 'scale'
      ? element('input', {type: 'number', min: 0, required: true, value: count})
      : null;
  const send = (query = '') => {
    if (kind === 'remove') return remove(servicePath(name) + query);
    const body = field ? {count: field.valueAsNumber} : revision && {revision};
    return act(`${servicePath(name)}/${kind}${query}`, body);
  };
  const confirmed = !text || await confirmAction({
    title: `${confirm} ${name}?`,
    text,
    confirm,
    danger: ['stop', 'rollback', 'remove'].includes(kind),
    field,
    fieldLabel: 'Replicas',
    dryRun: () => send('?dry_run'),
    describe
  });
  if (!confirmed) return;
  await perform(send, ({body}) => `${name} ${body.action === 'none' ? 'needs no change' : done}.`);
}

export function drawServices(store) {
  const services = [...store.services.values()].filter((service) => !service.single);
  document.getElementById('services').hidden = services.length === 0;
  setText(document.getElementById('services-count'), formatNumber(services.length));
  updateList(
      document.getElementById('service-list'), services, ({name}) => name, newCard, fillCard);
}

function fillCard(card, service) {
  const part = (name) => card.querySelector(`.service-${name}`);
  redraw(part('state'), service.state, () => [stateElement(service.state)]);
  setText(part('ready'), readyText(service));
  setText(part('facts'), factsOf(service));
}

function newCard({name}) {
  return element('li', {class: 'card service'},
      element('a', {class: 'card-name', href: workloadAddress(name)}, name),
      ...['state', 'ready', 'facts'].map((part) => element('span', {class: `service-${part}`})));
}

export const readyText = ({ready, count}) => `${formatNumber(ready)}/${formatNumber(count)} ready`;

export function factsOf(service) {
  return [
    `revision ${service.revision}`,
    service.outdated && `${formatNumber(service.outdated)} outdated`,
    service.surplus && `${formatNumber(service.surplus)} surplus`,
    service.per_node && 'one per node',
    service.on_demand && `on demand, ${formatNumber(service.sleeping)} asleep`, service.deployment
  ].filter(Boolean)
      .join(', ');
}
