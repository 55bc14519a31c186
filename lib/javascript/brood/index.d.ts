/**
 * Durable workers for brood (docs/guides/workers.md), on Node.js, Bun and Deno.
 *
 *     const brood = require('brood');
 *     brood.run({ state: 0, onCall: (worker, amount) => (worker.state += amount) });
 *
 * Handlers may be asynchronous, and run one at a time. When a handler returns, its state, alarm and
 * messages are committed together, and only then does the caller get the reply. When it throws, they
 * are discarded, and the caller gets the error.
 */

/** The first argument of every handler. It is valid until that handler returns. */
export interface Worker<State> {
  /** The worker's key; undefined unless its service has `count: on_demand`. */
  readonly key: string | undefined;
  /** The child whose `send` or `call` is being handled, such as "bank/alice". Not for a client or a `read`. */
  readonly sender: string | undefined;
  /** The stored state, which is JSON data of at most 64 KiB. Change it, or assign another. */
  state: State;
  /**
   * When `onAlarm` is due, as by Date.now(). null cancels the alarm, and so does the first commit of
   * `onAlarm`, unless that sets it again.
   */
  alarm: number | null;
  /**
   * Sends a message to the child or service `to`, which `may_call` must list. It is stored with the
   * state, and delivered once, in order, even if this process dies. If the recipient refuses it, it
   * comes back to `onUndelivered`.
   */
  send(to: string, body: unknown, options?: { key?: string }): void;
  /**
   * Like `send`, but resolves to the reply, or rejects with a CallError. What the handler has done so
   * far is committed first, and other handlers run until the reply has arrived. If the call is refused
   * and the handler does not commit after that, it goes to `onUndelivered`.
   *
   * After `timeoutMs`, the handler goes on without the reply. The call still takes effect once, or goes
   * to `onUndelivered`.
   */
  call<Reply = any>(to: string, body: unknown, options?: { key?: string; timeoutMs?: number }): Promise<Reply>;
  /**
   * Like `call`, for a request that changes nothing. It is faster, because it is not stored. It may be
   * lost, and is made again if the handler is repeated. The default timeout is 5 seconds.
   */
  read<Reply = any>(to: string, body: unknown, options?: { key?: string; timeoutMs?: number }): Promise<Reply>;
  /** Deletes this key, with its state and files, when the handler returns. Its messages are still delivered. */
  delete(): void;
}

/** A message that has come back as undelivered. */
export interface Message {
  to: string;
  key?: string;
  body: any;
}

export interface Options<State> {
  /** The state of a new key. */
  state?: State;
  /** Handles calls and messages, and returns the reply. */
  onCall?(worker: Worker<State>, body: any): unknown;
  /** Runs when `worker.alarm` is due, and again later if it fails. */
  onAlarm?(worker: Worker<State>): unknown;
  /** Gets the messages that their recipients have refused. */
  onUndelivered?(worker: Worker<State>, message: Message, error: CallError): unknown;
  /** Converts the stored state when the process starts. It must not be asynchronous. */
  migrate?(stored: any): State;
}

export interface Connection<State> {
  /**
   * Runs `handler` like any other, and resolves to its result once the state that it has seen is
   * committed. For timers and HTTP requests; it fails within a handler.
   */
  transaction<Result>(handler: (worker: Worker<State>) => Result | Promise<Result>): Promise<Result>;
}

/**
 * Connects to brood, and runs the handlers until brood stops the process. On SIGTERM, it lets those finish
 * that do not await a call, and exits. If there are other listeners, the process ends as it would without
 * this library.
 */
export function run<State = null>(options: Options<State>): Connection<State>;

/** Throw it to refuse a call. The caller gets its message and `code`, with the status 422. */
export class BroodError extends Error {
  constructor(message: string, code?: string);
  code: string;
}

/** A call or a message has failed. `code` is that of the recipient's error, or else brood's. */
export class CallError extends BroodError {
  constructor(message: string, code?: string, delivered?: CallError['delivered']);
  /**
   * Whether it has reached a handler: 'partly' if that has committed a part of its work and then failed,
   * and 'unknown' after a timeout.
   */
  delivered: 'no' | 'yes' | 'partly' | 'unknown';
}
