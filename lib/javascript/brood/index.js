// Durable workers for brood. index.d.ts documents the interface, and docs/reference/channel.md the protocol.
'use strict';
const { AsyncLocalStorage } = require('node:async_hooks');
const { Buffer } = require('node:buffer');
const net = require('node:net');
const process = require('node:process');
const { setImmediate, setTimeout, clearTimeout } = require('node:timers');

const VALUE_BYTES = 64 * 1024; // of a state, a body or a reply
const MESSAGES_BYTES = 96 * 1024; // of one commit
const MESSAGE_OVERHEAD_BYTES = 64;
const DETAIL_CHARACTERS = 1000;
// A line is written when it reaches one of these, or when no handler is ready to run.
const BATCH_BYTES = 32 * 1024;
const BATCH_OBJECTS = 256;
const BATCH_MS = 2;
const BACKLOG = 512; // handlers that wait for their turn, beyond which the channel is not read
const READ_TIMEOUT_MS = 5000;
const TIMEOUT_MS_MAX = 600_000;
const RESULT_MARGIN_MS = 5000; // an agent that crashes forgets the timeouts of calls
const UNHANDLED = { code: 'unhandled', detail: 'the worker has no handler for undelivered messages' };

class BroodError extends Error {
  constructor(message, code = 'rejected') {
    super(message);
    this.name = new.target.name;
    this.code = code;
  }
}

class CallError extends BroodError {
  constructor(message, code = 'rejected', delivered = 'yes') {
    super(message, code);
    this.delivered = delivered;
  }
}

function callError({ code, detail, delivered, error }) {
  const result = new CallError(detail, typeof error?.code === 'string' ? error.code : code, delivered);
  return Object.assign(result, { isRefusal: code === 'rejected' });
}

// ---- values

function isContainer(value) {
  return typeof value === 'object' && value !== null;
}

// JSON.stringify would silently change these, and the next process would get another state.
function checkState(value) {
  if (Array.isArray(value)) {
    for (const element of value) checkState(element);
  } else if (isContainer(value)) {
    const prototype = Object.getPrototypeOf(value);
    if (prototype !== Object.prototype && prototype !== null) {
      throw new TypeError(`the state must be JSON data, but has a ${prototype.constructor?.name ?? 'special object'}`);
    }
    for (const member of Object.values(value)) if (member !== undefined) checkState(member);
  } else if (value !== null && typeof value !== 'string' && typeof value !== 'boolean' && !Number.isFinite(value)) {
    throw new TypeError(`the state must be JSON data, but has ${typeof value === 'number' ? value : typeof value}`);
  }
}

function encodeValue(value, what) {
  const text = JSON.stringify(value) ?? 'null';
  if (Buffer.byteLength(text) <= VALUE_BYTES) return text;
  const advice = what === 'state' ? '; keep larger data in saved files, under BROOD_DATA_DIR' : '';
  throw new BroodError(`the ${what} would exceed the limit of 64 KiB${advice}`, 'too_large');
}

function encodeState(state) {
  const text = encodeValue(state, 'state'); // first, because it refuses cycles
  checkState(state);
  return text;
}

// Each container of a valid state, with a copy of its members.
function snapshot(value, copies = []) {
  if (!isContainer(value)) return copies;
  const members = Object.entries(value);
  if (!Object.isFrozen(value)) copies.push([value, members]);
  for (const [, member] of members) snapshot(member, copies);
  return copies;
}

function restore(container, members) {
  if (Array.isArray(container)) container.length = 0;
  for (const name of Object.keys(container)) delete container[name];
  for (const [name, value] of members) {
    // An assignment to "__proto__" would not create a member.
    Object.defineProperty(container, name, { value, writable: true, enumerable: true, configurable: true });
  }
}

// Copies the containers in a result, which may be parts of the state.
function detach(value) {
  if (Array.isArray(value)) return value.map(detach);
  if (!isContainer(value) || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, detach(member)]));
}

// The error of a reply. One that the handler has not meant as a refusal is logged.
function describe(error) {
  const isRefusal = error instanceof BroodError && error.isRefusal !== false;
  if (!isRefusal) console.error(error);
  const detail = isRefusal ? error.message : error instanceof Error ? String(error) : 'the handler has failed';
  return { code: isRefusal ? String(error.code).slice(0, 64) : 'exception', detail: detail.slice(0, DETAIL_CHARACTERS) };
}

function recipient(to, options) {
  if (!isContainer(options)) throw new TypeError('the third argument must be an object, such as { key }');
  const { key } = options;
  if (![to, key ?? ''].every((name) => typeof name === 'string' && name.length <= 256)) {
    throw new TypeError('the recipient and its key must be short strings');
  }
  return { to, key: key ?? undefined };
}

// ---- one run of a handler

class Run {
  hasTurn = false;
  results = []; // of the calls that it awaits
  resume = null; // to call when it has all results, or has made a further call
  resumed = null; // a promise, while it awaits calls
  refusals = []; // lines "undelivered" that it has yet to handle
  raised = null; // a promise: the last of them has been thrown
  hasReturned = false;
  messages = [];
  alarm = undefined; // unchanged
  deletes = false;
  confirmed = null; // a promise, once it has deleted the key
  firedAlarm = null; // alarmChanges, until it has cleared its alarm

  constructor(connection, line = {}) {
    this.connection = connection;
    this.sender = line.from;
    this.line = line;
    this.lineId = line.id; // until its first commit has consumed that line
  }

  checkTurn() {
    if (this.hasTurn) return this.connection;
    throw new Error(this.resumed ? 'a call is still in progress: await it, or give it timeoutMs' : 'the handler has returned');
  }

  addMessage(head, body) {
    this.messages.push(`${JSON.stringify(head).slice(0, -1)},"body":${encodeValue(body, 'message')}}`);
  }

  async request(head, body, timeoutMs) {
    const connection = this.resumed === null ? this.checkTurn() : this.connection;
    head.id = ++connection.lastId;
    if (timeoutMs !== undefined) {
      if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) throw new RangeError('timeoutMs must be from 1 to 600000');
      head.timeout_ms = Math.ceil(timeoutMs);
    }
    this.addMessage(head, body);
    const result = connection.expectResult(head.id, head.timeout_ms);
    this.results.push(result);
    result.line.then((line) => line.type === 'undelivered' && (result.refusal = line));
    this.resume?.();
    await (this.resumed ??= this.awaitResults());
    const line = await result.line;
    if (line.type === 'undelivered') {
      await (this.raised = this.awaitStandstill(this.raised));
      line.isRaised = !this.hasReturned;
      throw callError(line.body.error);
    }
    if (line.error !== undefined) throw callError(line.error);
    return line.body;
  }

  // Promise.all discards all errors but the first. So each refusal is thrown only when the handler can
  // do nothing else, and one for which it does not wait goes to onUndelivered.
  async awaitStandstill(earlier) {
    await earlier;
    do {
      await this.resumed?.catch(() => {});
      await new Promise((resolve) => setImmediate(resolve));
    } while (this.resumed !== null);
  }

  // Removes the refusals that the handler has been told of, and returns their ids.
  takeRaised() {
    const raised = this.refusals.filter((line) => line.isRaised);
    this.refusals = this.refusals.filter((line) => !line.isRaised);
    return raised.map((line) => line.id);
  }

  // Commits the calls, and lets other handlers run until all of them have their results.
  async awaitResults() {
    await new Promise((resolve) => setImmediate(resolve)); // the other branches of a Promise.all go first
    const { connection, results } = this;
    try {
      while (this.messages.length > 0) {
        connection.commit(this, false);
        connection.suspended++;
        connection.leaveTurn(this);
        await new Promise((resolve) => {
          this.resume = resolve;
          Promise.all(results.map((result) => result.line)).then(resolve);
        });
        await connection.takeTurn(this);
        connection.suspended--;
      }
    } catch (error) {
      for (const result of results) result.forget();
      connection.rollBack(this);
      throw error;
    } finally {
      this.refusals.push(...results.flatMap((result) => result.refusal ?? []));
      Object.assign(this, { results: [], resume: null, resumed: null });
    }
  }
}

class Worker {
  #run;

  constructor(run) {
    this.#run = run;
  }

  get key() {
    return process.env.BROOD_KEY;
  }

  get sender() {
    return this.#run.sender;
  }

  get state() {
    return this.#run.checkTurn().state;
  }

  set state(value) {
    this.#run.checkTurn().state = value;
  }

  get alarm() {
    const stored = this.#run.checkTurn().alarm;
    return this.#run.alarm === undefined ? stored : this.#run.alarm;
  }

  set alarm(at) {
    this.#run.checkTurn();
    if (at !== null && !(at > 0 && at < Number.MAX_SAFE_INTEGER)) {
      throw new RangeError('an alarm must be null, or a positive time as by Date.now()');
    }
    this.#run.alarm = at === null ? null : Math.ceil(at);
  }

  send(to, body, options = {}) {
    this.#run.checkTurn();
    this.#run.addMessage({ type: 'send', ...recipient(to, options) }, body);
  }

  async call(to, body, options = {}) {
    return this.#run.request({ type: 'send', ...recipient(to, options) }, body, options.timeoutMs);
  }

  async read(to, body, options = {}) {
    return this.#run.request({ type: 'call', ...recipient(to, options) }, body, options.timeoutMs ?? READ_TIMEOUT_MS);
  }

  delete() {
    this.#run.checkTurn();
    if (this.key === undefined) throw new Error('only a worker of an on-demand service can delete its key');
    this.#run.deletes = true;
  }
}

// ---- the channel

// The path is preferred: a launcher such as `npm start` does not pass the descriptor on, and Deno passes it
// on to subprocesses. The agent no longer reads from the descriptor once this connection is made.
function openChannel() {
  const { BROOD_CHANNEL_FD: number, BROOD_CHANNEL_SOCKET: path } = process.env;
  if (number === undefined) throw new Error("no channel: run this program under brood, with 'channel: true'");
  delete process.env.BROOD_CHANNEL_FD;
  delete process.env.BROOD_CHANNEL_SOCKET;
  return path !== undefined ? net.connect(path) : new net.Socket({ fd: Number(number) });
}

function fail(error) {
  console.error(error);
  process.exit(1);
}

function parseLine(bytes) {
  try {
    const line = JSON.parse(bytes.toString());
    return typeof line?.type === 'string' ? line : null;
  } catch {
    return null;
  }
}

class Connection {
  lastId = 0;
  results = new Map(); // by id: the function that takes the line "result" or "undelivered"
  saves = []; // of { id, resolve }
  rest = Buffer.alloc(0);
  awaitsState = process.env.BROOD_HANDOFF === '1';
  isTurnTaken = this.awaitsState; // no handler runs before the state has arrived
  waiting = []; // the functions that give the turn to a run
  isFlushScheduled = false;
  suspended = 0; // handlers that await calls
  transactions = 0; // in progress
  isStopping = false; // the program's own listeners have had SIGTERM
  currentRun = new AsyncLocalStorage();

  // As of the last commit of a handler.
  snapshot = null; // while handlers await calls, a rollback must keep the containers to which they refer
  alarm = null;
  alarmChanges = 0;
  isStored = false; // brood has a state

  constructor(options) {
    this.options = options;
    this.text = this.initialText = encodeState(options.state ?? null);
    this.state = JSON.parse(this.text);
    this.beginBatch();
    this.socket = openChannel();
    this.socket.on('data', (bytes) => this.takeBytes(bytes));
    this.socket.on('error', fail);
    this.socket.on('end', () => fail('brood has closed the channel'));
    this.listenForStop();
  }

  // ---- turns

  async takeTurn(run) {
    if (this.isTurnTaken) {
      if (this.waiting.length === BACKLOG && !this.awaitsState) this.socket.pause();
      await new Promise((resolve) => this.waiting.push(resolve));
    }
    this.isTurnTaken = run.hasTurn = true;
    this.flushIfDue();
  }

  leaveTurn(run) {
    run.hasTurn = false;
    if (this.waiting.length === BACKLOG) this.socket.resume();
    if (this.waiting.length > 0) this.waiting.shift()();
    else this.isTurnTaken = false;
  }

  // ---- commits

  beginBatch() {
    this.save = { type: 'save', calls: [] };
    this.saveHasState = false;
    this.objects = [];
    this.batchBytes = 0;
    this.batchBeganMs = null;
  }

  // Adds what the handler has done to the batch, or throws and adds nothing.
  commit(run, isFinal) {
    if (run.deletes && isFinal) [this.state, run.alarm] = [JSON.parse(this.initialText), null];
    const text = encodeState(this.state);
    const isStored = run.messages.some((each) => each.startsWith('{"type":"send"'));
    const hasEffect = isStored || text !== this.text || run.alarm !== undefined;
    const bytes = run.messages.reduce((sum, each) => sum + Buffer.byteLength(each) + MESSAGE_OVERHEAD_BYTES, 0);
    if (bytes > MESSAGES_BYTES) throw new BroodError('the messages of one handler would exceed 96 KiB', 'too_large');
    if (hasEffect || isFinal) {
      if (run.firedAlarm === this.alarmChanges && run.alarm === undefined) run.alarm = null;
      run.firedAlarm = null;
    }
    if (run.alarm !== undefined) {
      this.save.alarm_at = this.alarm = run.alarm;
      this.alarmChanges++;
      this.saveHasState ||= !this.isStored; // the next process learns of the alarm only with a state
    }
    this.saveHasState ||= text !== this.text;
    this.isStored ||= this.saveHasState;
    this.text = text;
    this.snapshot = !isFinal || this.suspended > 0 ? { state: this.state, copies: snapshot(this.state) } : null;
    if (run.lineId !== undefined && hasEffect && !isFinal) {
      this.save.calls.push(run.lineId);
      run.lineId = undefined;
    }
    if (run.deletes && isFinal) {
      this.save.delete = true;
      run.confirmed = this.confirm(); // no later line may be confirmed
    }
    run.alarm = undefined;
    this.addToBatch(run.messages.splice(0));
    if (hasEffect || isFinal) this.addToBatch(run.takeRaised().map((id) => `{"type":"reply","id":${id},"body":null}`));
    if (isFinal) this.returnRefusals(run);
  }

  returnRefusals(run) {
    for (const line of run.refusals.splice(0)) this.returnMessage(line);
  }

  // Without onUndelivered, the caller gets the error instead. Only the agent knows whether it is still waiting.
  passRefusalsOn(run) {
    const { type, id: passedTo } = run.line;
    if (type !== undefined && passedTo === undefined) return;
    const outcome = type === undefined ? { body: null } : { error: UNHANDLED, passed_to: passedTo };
    this.addToBatch(run.takeRaised().map((id) => JSON.stringify({ type: 'reply', id, ...outcome })));
  }

  rollBack(run) {
    this.state = this.snapshot === null ? JSON.parse(this.text) : this.snapshot.state;
    for (const [container, members] of this.snapshot?.copies ?? []) restore(container, members);
    Object.assign(run, { messages: [], alarm: undefined, deletes: false });
    if (this.options.onUndelivered === undefined) this.passRefusalsOn(run);
    this.returnRefusals(run);
  }

  addToBatch(objects) {
    for (const object of objects) {
      this.objects.push(object);
      this.batchBytes += Buffer.byteLength(object);
    }
    this.batchBeganMs ??= performance.now();
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    setImmediate(() => {
      this.isFlushScheduled = false;
      this.flush();
    });
  }

  flushIfDue() {
    if (this.batchBeganMs === null) return;
    const isFull = this.batchBytes >= BATCH_BYTES || this.objects.length >= BATCH_OBJECTS;
    // Later changes must not be deleted with the key.
    if (isFull || this.save.delete || performance.now() - this.batchBeganMs >= BATCH_MS) this.flush();
  }

  // Writes the batch as one line, so that brood commits all of it or nothing.
  flush() {
    if (this.objects.length > 0 || this.saveHasState || Object.keys(this.save).length > 2) {
      const save = `${JSON.stringify(this.save).slice(0, -1)}${this.saveHasState ? `,"state":${this.text}` : ''}}`;
      this.socket.write(`[${[save, ...this.objects].join(',')}]\n`);
    }
    this.beginBatch();
  }

  // Resolves when the batch is committed.
  confirm() {
    return new Promise((resolve) => this.saves.push({ id: this.requestConfirmation(), resolve }));
  }

  requestConfirmation() {
    this.addToBatch([]);
    return (this.save.id ??= ++this.lastId);
  }

  expectResult(id, timeoutMs) {
    let timer;
    const forget = () => {
      clearTimeout(timer);
      this.results.delete(id);
    };
    const line = new Promise((resolve) => this.results.set(id, resolve)).finally(forget);
    if (timeoutMs !== undefined) {
      const error = { code: 'timeout', detail: 'no result has arrived', delivered: 'unknown' };
      timer = setTimeout(() => this.takeResult(id, { error }), timeoutMs + RESULT_MARGIN_MS);
      timer.unref(); // it must not delay a stop
    }
    return { line, forget };
  }

  // ---- handlers

  // Commits the handler's changes, with its reply, or discards them and throws.
  async runHandler(run, handler, replyId) {
    await this.takeTurn(run);
    try {
      let result;
      try {
        result = await this.currentRun.run(run, handler, new Worker(run), run);
      } finally {
        run.hasReturned = true;
        while (run.resumed !== null) await run.resumed; // it has not awaited all of its calls
      }
      const body = replyId !== undefined ? encodeValue(result, 'reply') : null;
      this.commit(run, true);
      if (body !== null) this.addToBatch([`{"type":"reply","id":${replyId},"body":${body}}`]);
      return replyId === undefined ? detach(result) : undefined;
    } catch (error) {
      this.rollBack(run);
      throw error;
    } finally {
      this.leaveTurn(run);
    }
  }

  respond(line, handler) {
    const { id } = line;
    this.runHandler(new Run(this, line), handler, id).catch((thrown) => {
      const error = describe(thrown);
      if (id !== undefined) this.addToBatch([JSON.stringify({ type: 'reply', id, error })]);
      else if (error.code !== 'exception') console.error(`a message was refused: ${error.detail}`);
    });
  }

  async transaction(handler) {
    if (this.currentRun.getStore()?.hasTurn) throw new Error('a handler must use its argument instead of a transaction');
    const run = new Run(this);
    this.transactions++;
    this.socket.ref();
    try {
      return await this.runHandler(run, (worker) => handler(worker));
    } finally {
      // An error can reveal the state too.
      await (run.confirmed ?? this.confirm());
      this.transactions--;
      this.allowExit();
    }
  }

  handleCall(worker, body) {
    if (this.options.onCall === undefined) throw new BroodError('the worker has no handler for calls', 'unhandled');
    return this.options.onCall(worker, body);
  }

  async handleAlarm(worker, run, at) {
    if (this.alarm !== at && this.isStored) return; // it was changed while this line was on its way
    if (this.options.onAlarm === undefined) throw new Error('an alarm is due, but the worker has no onAlarm');
    run.firedAlarm = this.alarmChanges;
    await this.options.onAlarm(worker);
  }

  async handleUndelivered(worker, { to, key, body, error }) {
    if (this.options.onUndelivered === undefined) throw new BroodError(UNHANDLED.detail, UNHANDLED.code);
    await this.options.onUndelivered(worker, { to, key, body }, callError(error));
  }

  async confirmHandoff(id) {
    const run = new Run(this);
    await this.takeTurn(run);
    this.flush();
    this.socket.write(`${JSON.stringify({ type: 'restart', id })}\n`);
    this.leaveTurn(run);
  }

  // ---- stopping

  listenForStop() {
    const onSignal = () => {
      if (process.listenerCount('SIGTERM') === 1) return this.finish();
      // The other listeners run next. Some, such as signal-exit's, end the process only if they are alone.
      process.off('SIGTERM', onSignal);
      this.isStopping = true;
      this.flush();
      this.allowExit();
    };
    const earlier = process.rawListeners('SIGTERM'); // prependListener has no effect on signals in Deno
    for (const listener of earlier) process.off('SIGTERM', listener);
    for (const listener of [onSignal, ...earlier]) process.on('SIGTERM', listener);
  }

  // Lets the handlers finish that are not waiting for a call, and writes their changes.
  async finish() {
    if (!this.awaitsState) await this.takeTurn(new Run(this));
    this.flush();
    this.socket.write('\n', () => process.exit(0));
  }

  // A program that closes its servers on SIGTERM expects to exit when nothing else is left to do.
  allowExit() {
    if (this.isStopping && this.transactions === 0) this.socket.unref();
  }

  // ---- reading

  takeState(line) {
    const { migrate } = this.options;
    this.state = migrate === undefined ? line.state : migrate(line.state);
    checkState(this.state);
    this.text = JSON.stringify(this.state);
    this.snapshot = null;
    this.alarm = line.alarm_at ?? null;
    this.isStored = true;
    if (!this.awaitsState) return;
    this.awaitsState = false;
    this.leaveTurn(new Run(this));
  }

  // Returns whether a handler awaits it.
  takeResult(id, line) {
    this.results.get(id)?.(line);
    return this.results.delete(id);
  }

  returnMessage(line) {
    this.respond(line, (worker) => this.handleUndelivered(worker, line.body));
  }

  takeLine(line) {
    if (this.awaitsState && line.type !== 'end_handoff') fail('the stored state was announced, but has not arrived');
    switch (line.type) {
      case 'message':
        return this.respond(line, (worker) => this.handleCall(worker, line.body));
      case 'alarm':
        return this.respond(line, (worker, run) => this.handleAlarm(worker, run, line.at));
      case 'undelivered':
        return this.takeResult(line.send_id, line) || this.returnMessage(line);
      case 'result':
        return this.takeResult(line.id, line);
      case 'saved':
        while (this.saves.length > 0 && this.saves[0].id <= line.id) this.saves.shift().resolve();
        return;
      case 'end_handoff':
        return this.takeState(line);
      case 'begin_handoff':
      case 'resolve_conflict':
        if (line.id !== undefined) this.confirmHandoff(line.id);
    }
  }

  // node:readline would also split at other characters than a newline.
  takeBytes(bytes) {
    this.rest = this.rest.length > 0 ? Buffer.concat([this.rest, bytes]) : bytes;
    for (let end; (end = this.rest.indexOf('\n')) >= 0; this.rest = this.rest.subarray(end + 1)) {
      const line = parseLine(this.rest.subarray(0, end));
      try {
        if (line !== null) this.takeLine(line);
        // A new agent begins with a newline. The previous one may have owed a confirmation.
        else if (this.saves.length > 0) this.requestConfirmation();
      } catch (error) {
        fail(error); // a handler for uncaught exceptions must not let it go on without its state
      }
    }
  }
}

function run(options) {
  const connection = new Connection(options);
  return { transaction: (handler) => connection.transaction(handler) };
}

module.exports = { run, BroodError, CallError };
