// squares.js — replicas and keys as small squares. The colour shows the release, and the fill shows
// the state.

import {childAddress, element, formatNumber, paintRelease} from './format.js';

const row_max = 22; // squares of a workload in a list

const looks = {
  running: 'ready',
  backoff: 'failing',
  failed: 'failing',
  lost: 'failing',
  unknown: 'failing',
  stopped: 'idle',
  completed: 'idle',
  scheduled: 'idle',
  asleep: 'idle'
};

// One of 'ready', 'changing', 'failing' and 'idle'.
export const lookOf = (state) => looks[state] ?? 'changing';

// `replicas` is a list of {state, count}.
export const countFailing = (replicas) =>
    replicas.reduce((sum, {state, count}) => sum + (lookOf(state) === 'failing' ? count : 0), 0);

// How many children one square must stand for, so that `total` needs at most about `max` squares.
export const scaleFor = (total, max) => Math.max(1, Math.ceil(total / max));

// The squares for a group of children. A group that is not empty always gets one.
export function groupSquares({state, release, count}, scale) {
  const square = () =>
      paintRelease(element('span', {class: 'square', 'data-look': lookOf(state)}), release);
  return Array.from({length: Math.ceil(count / scale)}, square);
}

// A square that leads to one child. The table beside it serves the keyboard.
export function childSquare({name, state, release}, text = null) {
  const label = `${name}: ${state}${release ? `, release ${release.number}` : ''}`;
  const attributes = {
    class: 'square',
    'data-look': lookOf(state),
    href: childAddress(name),
    title: label,
    'aria-label': label,
    tabindex: '-1'
  };
  return paintRelease(element('a', attributes, text), release?.number);
}

// `workload` is an ApplicationWorkload of the API. The text of its row gives the numbers.
export function workloadSquares({replicas, sleeping}) {
  const groups = [...replicas, {state: 'asleep', count: sleeping}];
  const scale = scaleFor(groups.reduce((sum, {count}) => sum + count, 0), row_max);
  const title = scale > 1 && `Each square stands for up to ${formatNumber(scale)}`;
  return element('span', {class: 'squares', title, 'aria-hidden': 'true'},
      ...groups.flatMap((group) => groupSquares(group, scale)));
}

// The content for a service's page: a square for each replica, with the number of its release.
export function replicaSquares(children) {
  if (children.length === 0) return [];
  const squares = children.map((child) => childSquare(child, String(child.release?.number ?? '')));
  return [
    element('div', {class: 'squares'}, ...squares),
    element('p', {class: 'card-detail'},
        'Each square is a replica, and shows its release. It is filled while the replica is ready.')
  ];
}
