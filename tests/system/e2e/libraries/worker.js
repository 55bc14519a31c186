// The conformance suite's worker in JavaScript. test_conformance.py describes the requests.
const process = require('node:process');
const brood = require('brood');

async function onCall(worker, request) {
  if (worker.sender && process.env.BROKEN === 'die') process.exit(1);
  if (worker.sender && process.env.BROKEN === 'exception') throw new RangeError('a typo');
  const state = worker.state;
  const total = state.total;
  if (request.pause_ms) await new Promise((resolve) => setTimeout(resolve, request.pause_ms));
  state.total = total + (request.add ?? 0);
  if ('note' in request) state.notes.push(request.note || worker.sender);
  if (request.alarms) {
    state.alarms = request.alarms;
    worker.alarm = Date.now() + 200;
  }
  if (request.at_alarm) {
    state.at_alarm = request.at_alarm;
    worker.alarm = Date.now() + 200;
  }
  for (const { to, key, body } of request.send ?? []) worker.send(to, body, { key });
  if (request.delete) worker.delete();
  if (request.call) {
    const { to, key, body, read, timeout_ms: timeoutMs } = request.call;
    let result;
    try {
      result = await worker[read ? 'read' : 'call'](to, body, { key, timeoutMs });
    } catch (error) {
      if (['unknown', 'partly'].includes(error.delivered)) return { total: state.total, delivered: error.delivered };
      if (request.if_refused === 'die') process.exit(1);
      if (request.if_refused !== 'refund') throw error;
      state.total -= request.add;
      return { total: state.total };
    }
    state.total += request.then_add ?? 0;
    return { total: state.total, result };
  }
  if (request.fail === 'refuse') throw new brood.BroodError('not today', 'closed');
  if (request.fail === 'exception') throw new RangeError('a bug');
  return { total: state.total, pid: process.pid };
}

brood.run({
  state: { total: 0, notes: [], alarms: 0 },
  onCall,
  onAlarm(worker) {
    if (worker.state.at_alarm) return onCall(worker, worker.state.at_alarm);
    worker.state.alarms -= 1;
    if (worker.state.alarms > 0) worker.alarm = worker.alarm;
  },
  onUndelivered(worker, message, error) {
    if (message.body.refund) worker.state.total += message.body.add;
    else worker.state.notes.push(`${message.key} ${error.code}`);
  },
});
