"""Durable workers for brood (docs/guides/workers.md).

    import brood

    def add(worker, amount):
        worker.state += amount
        return worker.state

    brood.run(add, state=0)

Handlers may be functions or coroutines, and run one at a time. When a handler returns, its state,
alarm and messages are committed together, and only then does the caller get the reply. When it
raises an exception, they are discarded, and the caller gets the error.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import gc
import itertools
import json
import math
import os
import re
import signal
import socket
import stat
import sys
import threading
import time
import traceback
from typing import Any, Callable, Coroutine, NamedTuple, NoReturn

__all__ = ["CallError", "Connection", "Error", "Message", "Worker", "run", "start"]

_VALUE_BYTES = 64 * 1024  # of a state, a body or a reply
_MESSAGES_BYTES = 96 * 1024  # of one commit
_MESSAGE_OVERHEAD_BYTES = 64
_DETAIL_CHARACTERS = 1000
_LINE_BYTES = 1024 * 1024
# A line is written when it reaches one of these, or when no handler is ready to run.
_BATCH_BYTES, _BATCH_OBJECTS, _BATCH_SECONDS = 32 * 1024, 256, 0.002
_BACKLOG = 512  # handlers that wait for their turn, beyond which the channel is not read
_TIMEOUT_SECONDS_MAX = 600
_RESULT_MARGIN_SECONDS = 5  # an agent that crashes forgets the timeouts of calls
_UNWINDING_ROUNDS = 32  # of the event loop; an exception takes two to pass each asyncio.gather
_UNHANDLED = {"code": "unhandled", "detail": "the worker has no handler for undelivered messages"}
_UNCHANGED: Any = object()


class Error(Exception):
    """Raise it to refuse a call. The caller gets `detail` and `code`, with the status 422."""

    def __init__(self, detail: str, code: str = "rejected") -> None:
        super().__init__(detail)
        self.detail = detail
        self.code = code


class CallError(Error):
    """A call or a message has failed. `code` is that of the recipient's error, or else brood's.
    `delivered` says whether it has reached a handler: "no", "yes", "partly" if that has committed
    a part of its work and then failed, or "unknown" after a timeout."""

    def __init__(self, detail: str, code: str = "rejected", delivered: str = "yes") -> None:
        super().__init__(detail, code)
        self.delivered = delivered
        self._is_refusal = True


def _call_error(failure: dict[str, Any]) -> CallError:
    inner = failure.get("error")
    code = inner.get("code") if isinstance(inner, dict) else None
    code = code if isinstance(code, str) else failure["code"]
    error = CallError(failure["detail"], code, failure["delivered"])
    error._is_refusal = failure["code"] == "rejected"
    return error


class Message(NamedTuple):
    """A message that has come back as undelivered."""

    to: str
    key: str | None
    body: Any


def _encode(value: Any) -> bytes:
    text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    return text.encode("utf-8", "backslashreplace")  # which escapes a lone surrogate as JSON does


def _encode_value(value: Any, what: str) -> bytes:
    text = _encode(value)
    if len(text) <= _VALUE_BYTES:
        return text
    advice = "; keep larger data in saved files, under BROOD_DATA_DIR" if what == "state" else ""
    raise Error(f"the {what} would exceed the limit of 64 KiB{advice}", "too_large")


def _snapshot(state: Any) -> list[tuple[Any, Any]]:
    """Each container of a valid state, with a copy of its members."""
    copies, pending = [], [state]
    while pending:
        value = pending.pop()
        if isinstance(value, (dict, list)):
            copies.append((value, value.copy()))
            pending.extend(value.values() if isinstance(value, dict) else value)
    return copies


def _detach(value: Any) -> Any:
    """Copies the containers in a result, which may be parts of the state."""
    if type(value) is dict:
        return {key: _detach(member) for key, member in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_detach, value))
    return value


def _describe(error: BaseException) -> dict[str, str]:
    """The error of a reply. One that the handler has not meant as a refusal is logged."""
    if isinstance(error, Error) and getattr(error, "_is_refusal", True):
        code, detail = error.code, error.detail
    else:
        traceback.print_exception(type(error), error, error.__traceback__)
        code, detail = "exception", f"{type(error).__name__}: {error}"
    return {"code": str(code)[:64], "detail": str(detail)[:_DETAIL_CHARACTERS]}


def _recipient(to: str, key: str | None) -> dict[str, Any]:
    if not all(isinstance(name, str) and len(name) <= 256 for name in (to, key or "")):
        raise TypeError("the recipient and its key must be short strings")
    return {"to": to} if key is None else {"to": to, "key": key}


class Worker:
    """The first argument of every handler. It is valid until that handler returns."""

    def __init__(self, connection: Connection, line: dict[str, Any]) -> None:
        self._connection = connection
        self._sender: str | None = line.get("from")
        self._line = line
        self._line_id: int | None = line.get("id")  # until its first commit has consumed that line
        self._fired_alarm: int | None = None  # _alarm_changes, until it has cleared its alarm
        self._has_turn = False
        self._results: list[asyncio.Future[Any]] = []  # of the calls that it awaits
        self._must_resume = asyncio.Event()  # it has all results, or has made a further call
        self._resumed: asyncio.Task[None] | None = None  # while it awaits calls
        self._refusals: list[dict[str, Any]] = []  # lines "undelivered" that it has yet to handle
        self._raising = asyncio.Lock()  # for one of them at a time
        self._reset()

    def _reset(self) -> None:
        self._messages: list[bytes] = []
        self._alarm_ms: Any = _UNCHANGED
        self._deletes = False

    def _check_turn(self) -> Connection:
        if not self._has_turn:
            if self._resumed is None:
                raise RuntimeError("the handler has returned")
            raise RuntimeError("a call is still in progress: await it, or give it a timeout")
        return self._connection

    @property
    def key(self) -> str | None:
        """The worker's key; None unless its service has `count: on_demand`."""
        return os.environ.get("BROOD_KEY")

    @property
    def sender(self) -> str | None:
        """The name of the child whose `send` or `call` is being handled, such as "bank/alice".
        None for a client, and for a `read`."""
        return self._sender

    @property
    def state(self) -> Any:
        """The stored state, which is JSON data of at most 64 KiB. Change it, or assign another."""
        return self._check_turn()._state

    @state.setter
    def state(self, value: Any) -> None:
        self._check_turn()._state = value

    @property
    def alarm(self) -> float | None:
        """When `on_alarm` is due, as by time.time(). None cancels the alarm, and so does the
        first commit of `on_alarm`, unless that sets it again."""
        stored_ms = self._check_turn()._alarm_ms
        at_ms = stored_ms if self._alarm_ms is _UNCHANGED else self._alarm_ms
        return None if at_ms is None else at_ms / 1000

    @alarm.setter
    def alarm(self, at: float | None) -> None:
        self._check_turn()
        if at is not None and not 0 < at < 1e11:
            raise ValueError("an alarm must be in seconds since 1970, as by time.time()")
        self._alarm_ms = None if at is None else math.ceil(at * 1000)

    def _add_message(self, head: dict[str, Any], body: Any) -> None:
        text = _encode(head)[:-1] + b',"body":' + _encode_value(body, "message") + b"}"
        self._messages.append(text)

    def send(self, to: str, body: Any, *, key: str | None = None) -> None:
        """Sends a message to the child or service `to`, which `may_call` must list. It is stored
        with the state, and delivered once, in order, even if this process dies. If the recipient
        refuses it, it comes back to `on_undelivered`."""
        self._check_turn()
        self._add_message({"type": "send", **_recipient(to, key)}, body)

    def call(
        self, to: str, body: Any, *, key: str | None = None, timeout: float | None = None
    ) -> Coroutine[Any, Any, Any]:
        """Like `send`, but returns the reply or raises CallError. What the handler has done so far
        is committed first, and other handlers run until the reply has arrived. If the call is
        refused and the handler does not commit after that, it goes to `on_undelivered`.

        After `timeout` seconds or a cancellation, the handler goes on without the reply. The call
        still takes effect once, or goes to `on_undelivered`."""
        return self._request({"type": "send", **_recipient(to, key)}, body, timeout)

    def read(
        self, to: str, body: Any, *, key: str | None = None, timeout: float = 5
    ) -> Coroutine[Any, Any, Any]:
        """Like `call`, for a request that changes nothing. It is faster, because it is not stored.
        It may be lost, and is made again if the handler is repeated."""
        return self._request({"type": "call", **_recipient(to, key)}, body, timeout)

    def delete(self) -> None:
        """Deletes this key, with its state and files, when the handler returns. The messages that
        it has sent are still delivered."""
        self._check_turn()
        if self.key is None:
            raise RuntimeError("only a worker of an on-demand service can delete its key")
        self._deletes = True

    def _request(
        self, head: dict[str, Any], body: Any, timeout: float | None
    ) -> Coroutine[Any, Any, Any]:
        connection = self._check_turn() if self._resumed is None else self._connection
        head["id"] = next(connection._ids)
        if timeout is not None:
            if not 0 < timeout <= _TIMEOUT_SECONDS_MAX:
                raise ValueError("a timeout must be positive, and at most 600 seconds")
            head["timeout_ms"] = math.ceil(timeout * 1000)
        self._add_message(head, body)
        result = connection._expect_result(head["id"], timeout)
        result.add_done_callback(self._note_result)
        self._results.append(result)
        self._must_resume.set()
        if self._resumed is None:  # it begins after the other calls of an asyncio.gather
            self._resumed = asyncio.ensure_future(self._await_results())
        return self._await_reply(self._resumed, result)

    def _note_result(self, _: asyncio.Future[Any]) -> None:
        if all(result.done() for result in reversed(self._results)):
            self._must_resume.set()

    async def _await_reply(self, resumed: asyncio.Task[None], result: asyncio.Future[Any]) -> Any:
        try:
            await self._await_turn(resumed)
            resumed.result()
            line = result.result()
            if line["type"] == "undelivered":
                await self._await_standstill()
        except asyncio.CancelledError:
            result.cancel()
            # The code that catches the cancellation may use the state.
            while self._is_suspended(resumed):
                with contextlib.suppress(asyncio.CancelledError):
                    await self._await_turn(resumed)
            resumed.result()
            raise
        if line["type"] == "undelivered":
            line["is_raised"] = True
            raise _call_error(line["body"]["error"])
        if "error" in line:
            raise _call_error(line["error"])
        return line["body"]

    async def _await_standstill(self) -> None:
        """asyncio.gather discards all exceptions but the first. So each refusal is raised only when
        the handler can do nothing else, and one for which it does not wait goes to
        `on_undelivered`."""
        async with self._raising:
            rounds = 0
            while self._resumed is not None or (self._has_turn and rounds < _UNWINDING_ROUNDS):
                rounds = 0 if self._resumed is not None else rounds + 1
                await (asyncio.wait([self._resumed]) if self._resumed else asyncio.sleep(0))

    def _take_raised(self) -> list[int]:
        """Removes the refusals that the handler has been told of, and returns their ids."""
        raised = [line["id"] for line in self._refusals if "is_raised" in line]
        self._refusals = [line for line in self._refusals if "is_raised" not in line]
        return raised

    def _is_suspended(self, resumed: asyncio.Task[None]) -> bool:
        """Another task of the handler may have made the next call since `resumed` has ended."""
        return not resumed.done() or (self._resumed is not None and not self._has_turn)

    async def _await_turn(self, resumed: asyncio.Task[None]) -> None:
        while self._is_suspended(resumed):
            # Unlike asyncio.shield, this never reports an error that the handler catches.
            await asyncio.wait([self._resumed or resumed])

    async def _await_results(self) -> None:
        """Commits the calls, and lets other handlers run until all of them have their results."""
        connection = self._connection
        try:
            while self._messages or not all(result.done() for result in self._results):
                connection._commit(self, is_final=False)
                connection._suspended += 1
                self._leave_turn()
                if not all(result.done() for result in self._results):
                    self._must_resume.clear()
                    await self._must_resume.wait()
                await self._take_turn()
                connection._suspended -= 1
        except Exception:
            connection._roll_back(self)
            raise
        finally:
            results, self._results, self._resumed = self._results, [], None
            for result in results:
                result.cancel()
                if not result.cancelled() and result.result()["type"] == "undelivered":
                    self._refusals.append(result.result())

    async def _take_turn(self) -> None:
        self._connection._backlog += 1
        await self._connection._turn.acquire()
        self._connection._backlog -= 1
        self._connection._flush_if_due()
        self._has_turn = True

    def _leave_turn(self) -> None:
        self._has_turn = False
        self._connection._turn.release()


class Connection:
    """The channel to brood, as returned by `start`."""

    def __init__(
        self,
        on_call: Callable[[Worker, Any], Any] | None = None,
        *,
        state: Any = None,
        on_alarm: Callable[[Worker], Any] | None = None,
        on_undelivered: Callable[[Worker, Message, CallError], Any] | None = None,
        migrate: Callable[[Any], Any] | None = None,
    ) -> None:
        self._on_call, self._on_alarm = on_call, on_alarm
        self._on_undelivered, self._migrate = on_undelivered, migrate
        self._socket = _open_channel()
        self._ids = itertools.count(1)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._results: dict[int, asyncio.Future[Any]] = {}
        self._saves: list[tuple[int, asyncio.Future[None]]] = []
        self._backlog = 0
        self._suspended = 0  # handlers that await calls

        # As of the last commit of a handler.
        self._text = _encode_value(state, "state")
        self._initial_text = self._text
        self._state = json.loads(self._text)
        # While handlers await calls, a rollback must keep the containers to which they refer.
        self._snapshot: tuple[Any, list[tuple[Any, Any]]] | None = None
        self._alarm_ms: int | None = None
        self._alarm_changes = 0
        self._is_stored = False  # brood has a state

        self._begin_batch()
        self._is_flush_scheduled = False

    def transaction(self, handler: Callable[[Worker], Any]) -> Any:
        """Runs `handler` like any other, and returns its result once the state that it has seen
        is committed. For other threads, such as those of an HTTP server."""
        if threading.get_ident() == self._thread_id:
            raise RuntimeError("a handler must use its argument instead of a transaction")
        return asyncio.run_coroutine_threadsafe(self._transact(handler), self._loop).result()

    async def transaction_async(self, handler: Callable[[Worker], Any]) -> Any:
        """The same for coroutines in another event loop, such as that of an HTTP server. The
        handler runs in the library's loop, and a cancellation does not stop it."""
        if threading.get_ident() == self._thread_id:
            raise RuntimeError("a handler must use its argument instead of a transaction")
        future = asyncio.run_coroutine_threadsafe(self._transact(handler), self._loop)
        result = asyncio.wrap_future(future)
        await asyncio.wait([result])
        return result.result()

    # ---- commits

    def _begin_batch(self) -> None:
        self._save: dict[str, Any] = {"type": "save", "calls": []}
        self._save_has_state = False
        self._objects: list[bytes] = []
        self._batch_bytes = 0
        self._batch_began: float | None = None

    def _encode_state(self) -> bytes:
        text = _encode_value(self._state, "state")
        if text != self._text and json.loads(text) != self._state:
            raise TypeError("the state must be JSON data: use lists, and only strings as keys")
        return text

    def _commit(self, worker: Worker, is_final: bool) -> None:
        """Adds what the handler has done to the batch, or raises an exception and adds nothing."""
        if worker._deletes and is_final:
            self._state, worker._alarm_ms = json.loads(self._initial_text), None
        text, messages = self._encode_state(), worker._messages
        is_stored = any(each.startswith(b'{"type":"send"') for each in messages)
        has_effect = is_stored or text != self._text or worker._alarm_ms is not _UNCHANGED
        if sum(len(each) + _MESSAGE_OVERHEAD_BYTES for each in messages) > _MESSAGES_BYTES:
            raise Error("the messages of one handler would exceed 96 KiB", "too_large")
        if has_effect or is_final:
            if worker._fired_alarm == self._alarm_changes and worker._alarm_ms is _UNCHANGED:
                worker._alarm_ms = None
            worker._fired_alarm = None
        if worker._alarm_ms is not _UNCHANGED:
            self._save["alarm_at"] = self._alarm_ms = worker._alarm_ms
            self._alarm_changes += 1
            # The next process learns of the alarm only with a state.
            self._save_has_state |= not self._is_stored
        self._save_has_state |= text != self._text
        self._is_stored |= self._save_has_state
        self._text = text
        is_referred_to = not is_final or self._suspended > 0
        self._snapshot = (self._state, _snapshot(self._state)) if is_referred_to else None
        if worker._line_id is not None and has_effect and not is_final:
            self._save["calls"].append(worker._line_id)
            worker._line_id = None
        deletes = worker._deletes
        if deletes and is_final:
            self._save["delete"] = True
        worker._reset()
        worker._deletes = deletes
        self._add_to_batch(*messages)
        if worker._refusals and (has_effect or is_final):
            self._reply_to_raised(worker, body=None)
        if is_final:  # it has not awaited these calls
            self._return_refusals(worker)

    def _reply_to_raised(self, worker: Worker, **outcome: Any) -> None:
        for number in worker._take_raised():
            self._add_to_batch(_encode({"type": "reply", "id": number, **outcome}))

    def _pass_refusals_on(self, worker: Worker) -> None:
        """Without `on_undelivered`, the caller gets the error instead. Only the agent knows
        whether it is still waiting."""
        if not worker._line:  # a transaction
            self._reply_to_raised(worker, body=None)
        elif "id" in worker._line:
            self._reply_to_raised(worker, error=_UNHANDLED, passed_to=worker._line["id"])

    def _return_refusals(self, worker: Worker) -> None:
        while worker._refusals:
            self._return_message(worker._refusals.pop(0))

    def _roll_back(self, worker: Worker) -> None:
        if self._snapshot is None:
            self._state = json.loads(self._text)
        else:
            self._state, copies = self._snapshot
            for container, members in copies:
                container.clear()
                (container.update if isinstance(container, dict) else container.extend)(members)
        worker._reset()
        if self._on_undelivered is None:
            self._pass_refusals_on(worker)
        self._return_refusals(worker)

    def _add_to_batch(self, *objects: bytes) -> None:
        self._objects += objects
        self._batch_bytes += sum(map(len, objects))
        if self._batch_began is None:
            self._batch_began = time.monotonic()
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._loop.call_soon(self._flush_as_scheduled)

    def _flush_as_scheduled(self) -> None:
        self._is_flush_scheduled = False
        self._flush()

    def _flush_if_due(self) -> None:
        if self._batch_began is None:
            return
        is_full = self._batch_bytes >= _BATCH_BYTES or len(self._objects) >= _BATCH_OBJECTS
        deletes = "delete" in self._save  # later changes must not be deleted with it
        if is_full or deletes or time.monotonic() - self._batch_began >= _BATCH_SECONDS:
            self._flush()

    def _flush(self) -> None:
        """Writes the batch as one line, so that brood commits all of it or nothing."""
        if self._objects or self._save_has_state or len(self._save) > 2:
            state = b',"state":' + self._text if self._save_has_state else b""
            save = _encode(self._save)[:-1] + state + b"}"
            self._writer.write(b"[" + b",".join([save, *self._objects]) + b"]\n")
        self._begin_batch()

    def _request_confirmation(self) -> int:
        if "id" not in self._save:
            self._save["id"] = next(self._ids)
        self._add_to_batch()
        return int(self._save["id"])

    def _expect_result(self, number: int, timeout: float | None) -> asyncio.Future[Any]:
        result = self._results[number] = self._loop.create_future()
        result.add_done_callback(lambda _: self._results.pop(number))
        if timeout is not None:
            error = {"code": "timeout", "detail": "no result has arrived", "delivered": "unknown"}
            line = {"type": "result", "id": number, "error": error}
            delay = timeout + _RESULT_MARGIN_SECONDS
            timer = self._loop.call_later(delay, self._take_result, number, line)
            result.add_done_callback(lambda _: timer.cancel())
        return result

    # ---- handlers

    async def _run_handler(
        self, worker: Worker, handler: Callable[[Worker], Any], reply_id: int | None = None
    ) -> Any:
        """Commits the handler's changes, with its reply, or discards them and raises."""
        await worker._take_turn()
        try:
            try:
                result = handler(worker)
                if hasattr(result, "__await__"):
                    result = await result
            finally:
                while worker._resumed is not None:  # it has not awaited all of its calls
                    await worker._resumed
            body = _encode_value(result, "reply") if reply_id is not None else b""
            self._commit(worker, is_final=True)
            if reply_id is not None:
                self._add_to_batch(b'{"type":"reply","id":%d,"body":%s}' % (reply_id, body))
            return _detach(result) if reply_id is None else None
        except BaseException:
            self._roll_back(worker)
            raise
        finally:
            if worker._has_turn:
                worker._leave_turn()

    async def _respond(self, handler: Callable[[Worker], Any], line: dict[str, Any]) -> None:
        number = line.get("id")
        try:
            await self._run_handler(Worker(self, line), handler, number)
        except (Exception, asyncio.CancelledError) as exception:
            error = _describe(exception)
            if number is not None:
                self._add_to_batch(_encode({"type": "reply", "id": number, "error": error}))
            elif error["code"] != "exception":
                print(f"a message was refused: {error['detail']}", file=sys.stderr, flush=True)

    async def _transact(self, handler: Callable[[Worker], Any]) -> Any:
        try:
            return await self._run_handler(Worker(self, {}), handler)
        finally:  # an error can reveal the state too
            confirmed = self._loop.create_future()
            self._saves.append((self._request_confirmation(), confirmed))
            await confirmed

    def _handle_call(self, worker: Worker, body: Any) -> Any:
        if self._on_call is None:
            raise Error("the worker has no handler for calls", "unhandled")
        return self._on_call(worker, body)

    async def _handle_alarm(self, worker: Worker, at_ms: int) -> None:
        if self._alarm_ms != at_ms and (self._is_stored or self._alarm_changes > 0):
            return  # it was changed while this line was on its way
        if self._on_alarm is None:
            raise RuntimeError("an alarm is due, but the worker has no on_alarm")
        worker._fired_alarm = self._alarm_changes
        result = self._on_alarm(worker)
        if hasattr(result, "__await__"):
            await result

    async def _handle_undelivered(self, worker: Worker, notice: dict[str, Any]) -> None:
        if self._on_undelivered is None:
            raise Error(**_UNHANDLED)
        message = Message(notice["to"], notice.get("key"), notice["body"])
        result = self._on_undelivered(worker, message, _call_error(notice["error"]))
        if hasattr(result, "__await__"):
            await result

    async def _confirm_handoff(self, number: int) -> None:
        async with self._turn:
            self._flush()
            self._writer.write(_encode({"type": "restart", "id": number}) + b"\n")

    # ---- the channel

    def _spawn(self, coroutine: Any) -> None:
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)  # the loop keeps only a weak reference
        task.add_done_callback(self._tasks.discard)

    def _take_state(self, line: dict[str, Any]) -> None:
        self._state = line["state"] if self._migrate is None else self._migrate(line["state"])
        if self._state is None and line["state"] is not None:
            raise TypeError("migrate must return the state")
        self._text, self._snapshot = _encode(self._state), None
        self._alarm_ms = line.get("alarm_at")
        self._is_stored = True

    def _take_result(self, number: int | None, line: dict[str, Any]) -> bool:
        """Returns whether a handler awaits it."""
        result = self._results.get(number or 0)
        if result is None or result.done():
            return False
        result.set_result(line)
        return True

    def _return_message(self, line: dict[str, Any]) -> None:
        notice = line["body"]
        self._spawn(self._respond(lambda each: self._handle_undelivered(each, notice), line))

    def _take_line(self, line: dict[str, Any]) -> None:
        kind, number = line["type"], line.get("id")
        if kind == "message":
            self._spawn(self._respond(lambda each: self._handle_call(each, line["body"]), line))
        elif kind == "alarm":
            self._spawn(self._respond(lambda each: self._handle_alarm(each, line["at"]), line))
        elif kind == "undelivered":
            if not self._take_result(line.get("send_id"), line):
                self._return_message(line)
        elif kind == "result":
            self._take_result(number, line)
        elif kind == "saved":
            while self._saves and self._saves[0][0] <= line["id"]:
                self._saves.pop(0)[1].set_result(None)
        elif kind == "end_handoff":
            self._take_state(line)
        elif kind in ("begin_handoff", "resolve_conflict") and number is not None:
            self._spawn(self._confirm_handoff(number))

    def _refuse_unreadable(self, text: bytes) -> None:
        if call := re.match(rb'{"type":"message","id":(\d+),.*}\n', text):
            error = {"code": "exception", "detail": "the worker cannot parse the body"}
            self._add_to_batch(_encode({"type": "reply", "id": int(call[1]), "error": error}))

    async def _read_line(self) -> dict[str, Any]:
        while text := await self._reader.readline():
            try:
                line = json.loads(text)
                if isinstance(line, dict) and "type" in line:
                    return line
            except (ValueError, RecursionError):  # also for a body that Python cannot read
                self._refuse_unreadable(text)
            # A new agent begins with a newline. The previous one may have owed a confirmation.
            if self._saves:
                self._request_confirmation()
        raise ConnectionResetError("brood has closed the channel")

    async def _open(self) -> None:
        self._loop, self._thread_id = asyncio.get_running_loop(), threading.get_ident()
        self._turn = asyncio.Lock()
        self._reader, self._writer = await asyncio.open_unix_connection(
            sock=self._socket, limit=_LINE_BYTES
        )
        if os.environ.get("BROOD_HANDOFF") == "1":
            line = await self._read_line()
            if line["type"] != "end_handoff":
                raise RuntimeError("the stored state was announced, but has not arrived")
            self._take_state(line)

    async def _serve(self) -> NoReturn:
        while True:
            self._take_line(await self._read_line())
            if self._backlog >= _BACKLOG:
                async with self._turn:
                    pass

    async def _finish(self) -> None:
        """Lets the handlers finish that are not waiting for a call, and writes their changes."""
        await asyncio.sleep(0)  # the lines that were just read become handlers first
        await self._turn.acquire()
        self._flush()
        self._writer.transport.set_write_buffer_limits(0)
        await self._writer.drain()


def _open_channel() -> socket.socket:
    """Subprocesses inherit neither the descriptor nor the path."""
    number = os.environ.pop("BROOD_CHANNEL_FD", None)
    path = os.environ.pop("BROOD_CHANNEL_SOCKET", None)
    if number is None:
        raise RuntimeError("no channel: run this program under brood, with 'channel: true'")
    try:
        is_inherited = stat.S_ISSOCK(os.fstat(int(number)).st_mode)
    except OSError:
        is_inherited = False
    # After a launcher has closed the descriptor, an HTTP server's socket may have taken its number.
    if is_inherited and os.get_inheritable(int(number)):
        os.set_inheritable(int(number), False)
        return socket.socket(fileno=int(number))
    if path is None:
        raise RuntimeError("no channel: the launcher has not passed BROOD_CHANNEL_FD on")
    channel = socket.socket(socket.AF_UNIX)
    channel.connect(path)
    return channel


def _exit(error: BaseException) -> NoReturn:
    """Ends the whole process at once, because no thread may go on without the channel."""
    traceback.print_exception(type(error), error, error.__traceback__)
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(1)


def _exit_after_main_thread() -> None:
    """Python would wait for the other threads, which SIGTERM has not told to end."""
    threading.main_thread().join()
    if any(thread.is_alive() and not thread.daemon for thread in threading.enumerate()):
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(0)


def run(
    on_call: Callable[[Worker, Any], Any] | None = None,
    *,
    state: Any = None,
    on_alarm: Callable[[Worker], Any] | None = None,
    on_undelivered: Callable[[Worker, Message, CallError], Any] | None = None,
    migrate: Callable[[Any], Any] | None = None,
) -> None:
    """Runs the worker until brood stops it. Call it in the main thread. On SIGTERM, it lets the
    handlers finish that do not await a call, calls the program's own signal handler, and returns.

    on_call(worker, body)   handles calls and messages, and returns the reply
    state                   the state of a new key
    on_alarm(worker)        runs when `worker.alarm` is due, and again later if it fails
    on_undelivered(worker, message, error)   gets the messages that their recipients have refused
    migrate(state)          converts the stored state when the process starts, and returns it
    """
    connection = Connection(
        on_call, state=state, on_alarm=on_alarm, on_undelivered=on_undelivered, migrate=migrate
    )

    async def serve_until_stopped() -> None:
        await connection._open()
        stopped = asyncio.Event()
        connection._loop.add_signal_handler(signal.SIGTERM, stopped.set)
        serving = asyncio.ensure_future(connection._serve())
        serving.add_done_callback(lambda _: stopped.set())
        await stopped.wait()
        if serving.done():
            serving.result()
        await connection._finish()
        serving.cancel()  # or Python would report at every stop that it is still pending
        await asyncio.wait([serving])

    own_handler = signal.getsignal(signal.SIGTERM)
    # asyncio.run would cancel the waiting handlers, and they would reply with that error.
    asyncio.new_event_loop().run_until_complete(serve_until_stopped())
    if connection._tasks:
        gc.freeze()  # or the garbage collector would resume them at the exit, with GeneratorExit
    threading.Thread(target=_exit_after_main_thread, name="brood", daemon=True).start()
    if callable(own_handler):
        own_handler(signal.SIGTERM, None)


def start(
    on_call: Callable[[Worker, Any], Any] | None = None,
    *,
    state: Any = None,
    on_alarm: Callable[[Worker], Any] | None = None,
    on_undelivered: Callable[[Worker, Message, CallError], Any] | None = None,
    migrate: Callable[[Any], Any] | None = None,
) -> Connection:
    """Like `run`, for a program that also does other work, such as serving HTTP. The handlers run
    in a thread of their own. Returns when the stored state has arrived. Signals are left to the
    program, and that thread does not keep it from exiting."""
    connection = Connection(
        on_call, state=state, on_alarm=on_alarm, on_undelivered=on_undelivered, migrate=migrate
    )
    opened: concurrent.futures.Future[None] = concurrent.futures.Future()

    async def serve() -> None:
        await connection._open()
        opened.set_result(None)
        await connection._serve()

    def run_thread() -> None:
        try:
            asyncio.new_event_loop().run_until_complete(serve())
        except BaseException as error:
            _exit(error)

    threading.Thread(target=run_thread, name="brood", daemon=True).start()
    opened.result()
    return connection
