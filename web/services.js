// services.js — the actions on a workload, and the summary of its state.

import {may} from './access.js';
import {act, remove, servicePath} from './api.js';
import {confirmAction, perform} from './dialogs.js';
import {element, formatNumber, plural, releaseText} from './format.js';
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
        'The next “brood apply” resets the count, unless the manifest has “keep_count”.'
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

// Asks for a confirmation, then sends the request.
export async function serviceAction(kind, {name, count}) {
  const {label, done, text, describe} = actions[kind];
  const confirm = label.replace('…', '');
  const field = kind === 'scale'
      ? element('input', {type: 'number', min: 0, required: true, value: count})
      : null;
  const send = (query = '') => {
    if (kind === 'remove') return remove(servicePath(name) + query);
    if (field) return act(`${servicePath(name)}/scale${query}`, {count: field.valueAsNumber});
    return act(`v1/workloads${query}`, {verb: kind, names: [name]});
  };
  const confirmed = !text || await confirmAction({
    title: `${confirm} ${name}?`,
    text,
    confirm,
    danger: ['stop', 'remove'].includes(kind),
    fields: field ? [['Replicas', field]] : [],
    dryRun: send,
    describe
  });
  if (!confirmed) return;
  await perform(() => send(confirmed.query),
      ({body}) => `${name} ${body.action === 'none' ? 'needs no change' : done}.`);
}

export const readyText = ({ready, count}) => `${formatNumber(ready)}/${formatNumber(count)} ready`;

export function factsOf(service) {
  return [
    service.release && releaseText(service.release),
    service.outdated && `${formatNumber(service.outdated)} outdated`,
    service.surplus && `${formatNumber(service.surplus)} surplus`,
    service.per_node && 'one per node',
    service.on_demand && `on demand, ${formatNumber(service.sleeping)} asleep`, service.rollout
  ].filter(Boolean)
      .join(', ');
}
