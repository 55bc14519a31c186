// jobs.js — the list of jobs: their schedules, last runs and next due times.

import {childLink, describeExit, element, formatDuration, formatNumber, redraw, setText, stateElement, tableElement, tickTimes, timeElement} from './format.js';
import {note} from './page.js';

const jobs_shown = 50;

export function describeSchedule({spec, schedule}) {
  const {cron, time_zone, every_ms} = spec.schedule;
  const times = cron ? `${cron} in ${time_zone}` : `every ${formatDuration(every_ms)}`;
  return schedule.paused ? `${times}, paused` : times;
}

// Failed jobs come first, then scheduled ones.
export function drawJobs(store) {
  const found = store.searches.watch('jobs', {kind: 'job', sort: 'job', limit: jobs_shown});
  const {items: shown = [], matches = 0} = found ?? {};
  setText(document.getElementById('jobs-count'),
      (matches > shown.length ? `${shown.length} of ` : '') + formatNumber(matches));
  redraw(document.getElementById('job-list'),
      shown.map((job) => [job.name, job.desired, job.run, job.schedule, job.spec.schedule]),
      () => [matches > 0 ? tableElement(['Name', 'Schedule', 'Last run', 'Next due'], shown.map(cellsOf))
                         : note('There are no jobs.')]);
}

export const tickJobs = () => tickTimes(document.getElementById('jobs'));

const cellsOf = (job) => [childLink(job.name, 'runs'),
    job.schedule ? describeSchedule(job) : 'none', lastRun(job), nextDue(job)];

function lastRun({run}) {
  if (!run) return 'none yet';
  const time = run.ended_at ?? run.started_at;
  const why = run.state === 'failed' && (describeExit(run.exit) || run.reason);
  return element('span', {title: run.reason}, stateElement(run.state), ' ',
      time ? timeElement(time) : '', why ? `, ${why}` : '');
}

function nextDue({schedule, desired}) {
  if (!schedule) return '';
  if (desired === 'stopped') return 'stopped';
  return schedule.paused ? 'paused' : schedule.error ?? timeElement(schedule.next_due_at);
}
