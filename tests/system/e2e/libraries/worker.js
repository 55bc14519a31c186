// The conformance suite's worker in JavaScript. test_conformance.py describes the requests.
const process = require('node:process');
const brood = require('brood');

brood.run({
  state: { total: 0, notes: [], alarms: 0 },
  async onCall(worker, request) {
    const state = worker.state;
    const total = state.total;
    if (request.pause_ms) await new Promise((resolve) => setTimeout(resolve, request.pause_ms));
    state.total = total + (request.add ?? 0);
    if (request.note) state.notes.push(request.note);
    if (request.alarms) {
      state.alarms = request.alarms;
      worker.alarm = Date.now() + 200;
    }
    for (const { to, key, body } of request.send ?? []) worker.send(to, body, { key });
    if (request.delete) worker.delete();
    if (request.call) {
      let result;
      try {
        result = await worker.call(request.call.to, request.call.body, { key: request.call.key });
      } catch (error) {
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
  },
  onAlarm(worker) {
    worker.state.alarms -= 1;
    if (worker.state.alarms > 0) worker.alarm = worker.alarm;
  },
  onUndelivered(worker, message, error) {
    worker.state.notes.push(`${message.key} ${error.code}`);
  },
});
