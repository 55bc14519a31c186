// runs.js — the runs of a job, each with its output on request.

import {childPath, readText} from './api.js';
import {describeExit, element, formatDuration, plural, setText, stateElement, timeElement} from './format.js';

const tail = 200;

export const describeRun = ({number, state, reason}) =>
    `${number}, ${state}${reason ? `: ${reason}` : ''}`;

export function runList(name, runs) {
  return element('dl', {class: 'fields'},
      ...runs.flatMap((run) => [element('dt', {}, `Run ${run.number}`), runItem(name, run)]));
}

function runItem(name, run) {
  const facts = [
    run.node && `on ${run.node}`,
    run.started_at && run.ended_at &&
        formatDuration(Date.parse(run.ended_at) - Date.parse(run.started_at)),
    run.attempts > 1 && plural(run.attempts, 'attempt'),
    run.due_count > 1 && plural(run.due_count, 'due time'),
    run.reason || describeExit(run.exit),
  ].filter(Boolean);
  const time = run.started_at ?? run.due_at ?? run.ended_at;
  return element('dd', {}, stateElement(run.state), ' ', time ? timeElement(time) : '',
      facts.map((fact) => `, ${fact}`).join(''), run.epoch ? output(name, run.epoch) : '');
}

function output(name, epoch) {
  const text = element('pre', {class: 'json', tabindex: '0'}, 'Loading…');
  const read = async (event) => {
    if (!event.target.open) return;
    try {
      setText(text, await readText(`${childPath(name)}/logs?epoch=${epoch}&tail=${tail}`));
    } catch (error) {
      setText(text, error.message);
    }
  };
  return element('details', {ontoggle: read}, element('summary', {}, 'Output'), text);
}
