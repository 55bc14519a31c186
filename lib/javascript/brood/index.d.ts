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
  /** The stored state, which is JSON data of at most 64 KiB. Change it, or assign another. */
  state: State;
  /** When `onAlarm` is due, as by Date.now(). null cancels the alarm. */
  alarm: number | null;
  /**
   * Sends a message to the child or service `to`, which `may_call` must list. It is stored with the
   * state, and delivered once, in order, even if this process dies. If the recipient refuses it, it
   * comes back to `onUndelivered`.
   */
  send(to: string, body: unknown, options?: { key?: string }): void;
  /**
   * Like `send`, but resolves to the reply, or rejects with a CallError. What the handler has done so
   * far is committed first, and other handlers run until the reply has arrived. If the handler fails
   * after a CallError, or its process dies, the message goes to `onUndelivered`.
   *
   * With `timeoutMs`, the call is for reading: it is not stored, and does not keep a repeat of the
   * handler's own call from running.
   */
  call<Reply = any>(to: string, body: unknown, options?: { key?: string; timeoutMs?: number }): Promise<Reply>;
  /**
   * Deletes this key, with its state and files, after the handler has returned and its messages are
   * delivered. Until then it has the state of a new key, and a change keeps it.
   */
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

/** Connects to brood, and runs the handlers until brood stops the process. */
export function run<State = null>(options: Options<State>): Connection<State>;

/** Throw it to refuse a call. The caller gets its message and `code`, with the status 422. */
export class BroodError extends Error {
  constructor(message: string, code?: string);
  code: string;
}

/** A call or a message has failed. `code` is that of the recipient's error, or else brood's. */
export class CallError extends BroodError {
  private constructor();
  delivered: 'no' | 'yes' | 'unknown';
}
