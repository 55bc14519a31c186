// tabs.js — which tabs may keep a response open. A browser opens at most six connections to a
// server, for all of its tabs together, and a tab has up to two streams: the events and a log. So
// only the two visible tabs that were used last stream, which leaves two connections for the rest.

const streaming_tabs = 2;
const channel = new BroadcastChannel('brood-tabs');
const ownId = Math.random();
const changes = new EventTarget();
const newer = new Set(); // the ids of the visible tabs that were used after this one
let usedAt = 0; // 0 while this tab is hidden
let latest = 0; // of all tabs; keeps the order if the clock is set back
let allowed = false;

export const mayStream = () => allowed;

// Calls `listener` whenever mayStream() changes, until `signal` aborts.
export function watchStreaming(listener, signal) {
  changes.addEventListener('change', listener, {signal});
}

function decide() {
  const before = allowed;
  allowed = usedAt > 0 && newer.size < streaming_tabs;
  if (allowed !== before) changes.dispatchEvent(new Event('change'));
}

// Using a tab always gives it a turn, so a tab that has crashed cannot keep one from it.
function announce(visible = !document.hidden) {
  latest = Math.max(latest + 1, Date.now());
  usedAt = visible ? latest : 0;
  newer.clear();
  channel.postMessage({id: ownId, time: usedAt});
  decide();
}

channel.onmessage = ({data: {id, time}}) => {
  latest = Math.max(latest, time);
  if (time > usedAt || (time === usedAt && id > ownId)) newer.add(id);
  else newer.delete(id);
  decide();
};
for (const type of ['visibilitychange', 'pageshow', 'focus', 'pointerdown'])
  addEventListener(type, () => announce());
addEventListener('pagehide', () => announce(false));
announce();
