// releases.js — the history of an application, and the confirmation of a rollback.

import {act, applicationPath, read} from './api.js';
import {updateList} from './cluster.js';
import {confirmAction, perform} from './dialogs.js';
import {commitElement, element, formatNumber, plural, redraw, stateElement, tag, timeElement} from './format.js';
import {changeList, rollbackPlan} from './plan.js';

const names_shown = 8;

// Shows the server's target and plan, and carries out exactly that plan if the user confirms it.
// `path` is that of an application or a rollout, and `to` is an optional release number.
export async function rollBack(name, path, to) {
  const send = (query) => act(`${path}/rollback${query}`, to && {to});
  const confirmed = await confirmAction({
    title: `Roll back ${name}?`,
    text: 'The effects of jobs are not undone, and secrets keep their current values.',
    confirm: 'Roll back',
    danger: true,
    dryRun: send,
    describe: rollbackPlan
  });
  if (!confirmed) return;
  await perform(() => send(confirmed.query),
      ({body}) => `${name} ${body.changed ? 'is being rolled back' : 'needs no change'}.`);
}

export const jobResult = ({result}) => stateElement(result.replace('_', ' '));

const canReturnTo = ({kind, status}) => kind !== 'remove' && status !== 'in_progress';

// Updates the cards in `list`. A card keeps its open differences when its status changes.
export function drawReleases(list, application, releases, mayDeploy) {
  const {name, running, rollback_target: target} = application;
  const create = (release) => element('li', {class: 'card release', 'data-release': release.number},
      element('div'), release.change_count > 0 ? changeDetails(name, release) : null);
  const update = (card, release) => {
    const isInPlace = release.current && running.length <= 1;
    const isOffered = mayDeploy && !isInPlace && canReturnTo(release);
    const roles = {isOffered, isTarget: target?.number === release.number};
    redraw(card.firstChild, [release, roles], () => summaryOf(name, release, roles));
  };
  updateList(list, releases, ({number, created_at}) => `${number} ${created_at}`, create, update);
}

function summaryOf(name, release, {isOffered, isTarget}) {
  const {number, returns_to, message} = release;
  const onclick = () => rollBack(name, applicationPath(name), number);
  const button =
      element('button', {type: 'button', class: 'button small', 'data-action': 'rollback', onclick},
          'Roll back to this…');
  const origin = [release.rollout, release.by ?? release.caller].filter(Boolean);
  return [
    element('div', {class: 'card-line'}, element('strong', {}, `Release ${number}`),
        commitElement(release.git_sha), stateElement(release.status.replace('_', ' ')),
        tag(release.current && 'current'), tag(isTarget && 'rollback target'),
        tag(returns_to && `${release.partial ? 'partial ' : ''}rollback to release ${returns_to}`),
        tag(release.automatic && 'automatic'),
        tag(release.kind === 'remove' && 'removal'), isOffered ? button : null),
    element('p', {}, message),
    element('p', {class: 'card-detail'}, ...origin.map((fact) => `${fact}, `),
        timeElement(release.created_at)),
    ...release.jobs.map((job) => element('p', {}, `Job ${job.name} `, jobResult(job)))
  ];
}

// The server compares the specs of only one release at a time, so they are read on request.
function changeDetails(name, {number, changes, change_count: count}) {
  const content = element('div', {}, 'Loading…');
  const ontoggle = async ({target}) => {
    if (!target.open) return;
    try {
      const {body} = await read(`${applicationPath(name)}/releases/${number}`);
      content.replaceChildren(changeList(body.changes));
    } catch (error) {
      content.replaceChildren(error.message);
    }
  };
  const names = changes.slice(0, names_shown).map((change) => change.name);
  const rest = count > names.length ? ` and ${formatNumber(count - names.length)} more` : '';
  const summary = `${plural(count, 'change')}: ${names.join(', ')}${rest}`;
  return element('details', {ontoggle}, element('summary', {}, summary), content);
}
