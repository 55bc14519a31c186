// plan.js — shows the plans and differences that the server has computed.

import {commandText, element, formatDuration, formatNumber, plural, releaseText} from './format.js';

function valueText(field, value) {
  if (field.endsWith('/command') && Array.isArray(value)) return commandText(value);
  return typeof value === 'string' && value !== '' ? value : JSON.stringify(value);
}

const lineTags = {
  '-': 'del',
  '+': 'ins',
  ' ': 'samp',
  '@': 'em'
};

function changeLines({field, from, to, lines}) {
  if (lines) return lines.split('\n').map((line) => element(lineTags[line[0]], {}, line.slice(1)));
  return [
    from === null ? null : element('del', {}, valueText(field, from)),
    to === null ? null : element('ins', {}, valueText(field, to)),
  ];
}

// `diff` is a SpecDiff of the API.
export function diffList(diff) {
  const item = (change) =>
      element('li', {}, element('span', {}, change.field.slice(1)), ...changeLines(change));
  return element('ul', {class: 'diff'}, ...diff.map(item));
}

const verbs = {
  create: 'Create',
  update: 'Update',
  delete: 'Remove',
  none: 'Keep'
};

const data_fates = {
  kept: 'the data is kept until it is purged, and returns with the name',
  restored: 'the data from before its removal returns',
  discarded: 'stored states are deleted'
};

function replicasText({action, previous_count: from, count: to}) {
  if (to === null) return from !== null && plural(from, 'replica');
  const scales = action === 'update' && from !== null && from !== to;
  return (scales ? `${formatNumber(from)} → ` : '') + plural(to, 'replica');
}

function stepItem(step) {
  const shown = new Set(['count', ...step.diff.map(({field}) => field.split('/')[1])]);
  const others = step.changes.filter((field) => !shown.has(field));
  const facts = [
    replicasText(step),
    step.keys > 0 && plural(step.keys, 'key'),
    step.kept_ms ? `they are deleted after ${formatDuration(step.kept_ms)}, unless the name returns`
                 : data_fates[step.data],
    step.restarts && 'with a restart',
    step.reloads && 'with a reload',
    step.moves && 'on another node',
    step.privileged_field && `as root (“${step.privileged_field.slice(1)}”)`,
    step.reason,
    others.length > 0 && `changes to “${others.join('”, “')}”`,
  ].filter(Boolean);
  return element('li', {}, element('strong', {}, `${verbs[step.action]} ${step.name}`),
      facts.length > 0 ? `: ${facts.join(', ')}` : '', diffList(step.diff),
      ...step.warnings.map((text) => element('p', {class: 'card-reason'}, text)));
}

// The argument is the response to a dry run.
export function planList({plan, applications = []}) {
  const items = [
    ...applications.filter(({action}) => action !== 'none').map(({action,
      name}) => element('li', {}, `${verbs[action]} the application ${name}`)),
    ...plan.filter((step) => step.action !== 'none' || step.warnings.length > 0).map(stepItem)
  ];
  return items.length > 0 ? element('ul', {class: 'plan'}, ...items)
                          : element('p', {}, 'No spec or count changes.');
}

function targetItem(target) {
  const {application, release, git_sha, message, jobs, kept, aborts} = target;
  const from = releaseText({number: target.from_release, git_sha: target.from_git_sha});
  const to = release ? releaseText({number: release, git_sha}) : 'the state before it';
  const notes = [
    message,
    target.settings && 'The settings of the application are restored too.',
    jobs.length > 0 && `Neither run again nor undone: ${jobs.join(', ')}`,
    kept.length > 0 && `Not rolled back: ${kept.join(', ')}`,
    aborts.length > 0 && `Rollouts that are aborted: ${aborts.join(', ')}`,
  ].filter(Boolean);
  return element('li', {}, `${application} returns from ${from} to `, element('strong', {}, to),
      ...notes.map((text) => element('p', {}, text)));
}

// The argument is the response to the dry run of a rollback.
export const rollbackPlan = (body) => element(
    'div', {}, element('ul', {class: 'plan'}, ...body.targets.map(targetItem)), planList(body));

// `changes` are those of a release.
export function changeList(changes) {
  const item = ({name, action, diff}) =>
      element('li', {}, `${verbs[action]} ${name}`, diffList(diff ?? []));
  return element('ul', {class: 'plan'}, ...changes.map(item));
}

// A plan that consists of sentences. Values other than text are left out.
export function sentenceList(lines) {
  const items = lines.filter(Boolean).map((line) => element('li', {}, line));
  return element('ul', {class: 'plan'}, ...items);
}
