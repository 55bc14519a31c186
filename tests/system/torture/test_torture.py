"""Injects faults into three real servers under 64 writers. Checks that no acknowledged write is
lost, that none is applied twice, and that all servers have byte-identical state.
The kinds of faults are:
  kill         kill -9, or SIGSTOP for a while, of one, two or all servers
  disk         each server's directory on a small tmpfs, filled and freed; now and then
               killed meanwhile (needs root)
  eio          EIO, ENOSPC and short writes in one server's process, mostly of its log
               (tests/system/torture/failing_disk.c)
  frozen-peer  one follower stopped for a long time: the leader's memory must not grow, and the
               follower must come back
After each round, every server's children are compared with the acknowledged writes. After every
fourth round, all servers are killed and `brood server check` compares the states in their
directories. The seed reproduces a run's choices, but not its timing. With `--set hold=true`, a
failed run leaves its servers running for ten minutes."""

import collections
import contextlib
import random
import signal
import sys
import time

import pytest

from tests.lib import harness
from tests.lib.harness import wait_until
from tests.system.torture.faults import KINDS_OF_FAULTS
from tests.system.torture.frozen_peer import frozen_peer
from tests.system.torture.servers import RestartingServers
from tests.system.torture.writers import Writers

pytestmark = [pytest.mark.busy, pytest.mark.real_disk, pytest.mark.usefixtures("network")]

WRITERS = 64


class Torture:
    def __init__(self, options, directory, kind):
        self.options, self.kind = options, kind
        self.failing_disk = f"{options.build}/tests/system/torture/failing_disk.so"
        self.directory, self.slow = directory, options.slow
        self.dice = random.Random(options.seed)
        self.servers = RestartingServers(options, self.directory)
        self.writers = Writers(
            [("127.0.0.1", server.port) for server in self.servers],
            WRITERS,
            options.seed,
            options.rate,
            KINDS_OF_FAULTS[kind].padding if kind in KINDS_OF_FAULTS else 0,
        )
        self.rounds, self.faults, self.began = 0, None, time.monotonic()

    def say(self, text):
        print(f"# {time.monotonic() - self.began:7.1f} s  {text}", flush=True)

    # ------------------------------------------------------------ a run

    def begin(self, faults=None):
        self.began = time.monotonic()
        for server in self.servers:
            if faults is not None:
                faults.prepare(server)
        self.servers.start()
        self.writers.start()
        self.wait_writable()

    def wait_writable(self):
        """Most writers have been answered since now."""
        wanted = self.writers.tally.acknowledged + WRITERS

        def written():
            self.servers.tend()
            assert self.writers.broken is None, f"the writers broke: {self.writers.broken!r}"
            return self.writers.tally.acknowledged >= wanted

        wait_until("writes are acknowledged again", written, every=0.02)

    def pause(self):
        deadline = time.monotonic() + 40 * self.slow
        while not self.writers.pause(0.1):
            self.servers.tend()
            assert self.writers.broken is None, f"the writers broke: {self.writers.broken!r}"
            assert time.monotonic() < deadline, "the writers did not finish what they were doing"

    def check(self, settled):
        """The writers pause. Returns (index, revision) of all servers."""
        place = self.servers.wait_rest()
        gone = None

        def removed():  # what was removed goes within a moment
            nonlocal gone
            there = self.servers.held(self.servers.wait_rest()[1])
            known = {writer.counter for writer in self.writers.writers}
            for writer in self.writers.writers:
                known.update(name for name, _ in writer.names)
                known.update(writer.open)
            gone = there.keys() - known
            return there if not gone else None

        try:
            there = wait_until("what was removed has gone", removed, every=0.2)
        except AssertionError:
            assert gone, "the servers could not be compared"
            raise AssertionError(
                f"doubled: removed or never acknowledged, and there: {sorted(gone)[:10]}"
            ) from None
        place = self.servers.wait_rest()
        for writer in self.writers.writers:
            writer.check(there, settled)
        tally = self.writers.tally
        assert not tally.faults, "; ".join(tally.faults[:3]) + f" ({len(tally.faults)} in all)"
        return place

    def compare(self):
        """Kills all servers, so that no request is in flight, and compares their directories. A
        clean stop is tried before, not instead: during one, a new leader may take a snapshot beyond
        what the first server to stop has stored.
        """
        if self.dice.random() < 0.3:
            self.check(False)
            self.servers.stop()
            self.servers.start(40)
        place = self.check(False)
        self.servers.stop(signal.SIGKILL)
        self.servers.compare_directories(place)
        self.servers.start(40)
        self.check(True)

    def run(self, rounds):
        faults = self.faults = KINDS_OF_FAULTS[self.kind](self)
        self.begin(faults)
        for self.rounds in range(1, rounds + 1):
            faults.round()
            faults.heal()
            self.servers.wait_ready(60)
            self.wait_writable()
            faults.sleep(self.dice.random() * 0.5)
            self.pause()
            if self.rounds % 4 == 0 or self.rounds == rounds:
                self.compare()
            else:
                self.check(False)
            self.say(
                f"round {self.rounds}: {self.writers.tally.acknowledged} acknowledged, "
                f"{self.writers.tally.unknown} unknown; "
                f"{faults.counts}"
            )
            self.writers.resume()

    def finish(self):
        """Ends everything; raises what was found on the way."""
        if self.writers.ident is not None:
            self.writers.stop()
        self.servers.stop(signal.SIGKILL)
        self.servers.check_sanitizers()

    # ------------------------------------------------------------ what came of it

    def table(self):
        tally = self.writers.tally
        ends = collections.Counter()
        for server in self.servers:
            ends.update(server.ends)
        faults = self.faults
        rows = [("rounds", self.rounds)]
        rows += (
            [(f"  {what}", number) for what, number in sorted(faults.counts.items())]
            if faults
            else []
        )
        rows += [
            (f"  servers that ended with {code}", number) for code, number in sorted(ends.items())
        ]
        if hasattr(faults, "coverage"):
            rows += [
                (f"  writes seen: {what}", number) for what, number in faults.coverage().items()
            ]
        rows += [
            ("acknowledged", tally.acknowledged),
            ("unknown", tally.unknown),
            ("refused", tally.refused),
            ("linearizable reads", tally.looks),
            ("lost", len(tally.lost)),
            ("doubled", len(tally.doubled)),
            ("other faults", len(tally.strange)),
            ("longest gap", f"{tally.longest:.2f} s"),
            ("snapshots compared", f"{self.servers.compared} × 3"),
            ("seconds", f"{time.monotonic() - self.began:.0f}"),
        ]
        print(f"--- {self.kind}, seed {self.options.seed}")
        for what, number in rows:
            print(f"{what:<40} {number:>10}")
        sys.stdout.flush()


@contextlib.contextmanager
def torture(options, directory, kind):
    """Yields a Torture, and afterwards ends it and prints its figures."""
    if kind == "disk" and not harness.isolate_mounts():
        pytest.skip("mounting small file systems needs root")
    run, passed = Torture(options, directory, kind), False
    try:
        yield run
        passed = True
    except Exception:
        print(f"failed in round {run.rounds}", *run.servers.describe(), sep="\n", flush=True)
        if options.hold:
            time.sleep(600)
        raise
    finally:
        run.finish()
        run.table()
        if run.faults is not None:
            run.faults.close(keep=not passed or options.keep)


def with_rounds(count):
    return pytest.mark.parameters(rounds=count, rate=2000, hold=False)


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "kind",
    [
        pytest.param("kill", marks=with_rounds(4)),
        pytest.param("disk", marks=with_rounds(2)),
        pytest.param("eio", marks=with_rounds(3)),
    ],
)
def test_no_acknowledged_write_is_lost_or_doubled(options, directory, kind):
    with torture(options, directory, kind) as run:
        run.run(options.rounds)


@pytest.mark.timeout(600)
@pytest.mark.parameters(minutes=0.1, rate=2000, hold=False)
def test_a_frozen_peer_costs_no_memory_and_catches_up(options, directory):
    with torture(options, directory, "frozen-peer") as run:
        frozen_peer(run, options.minutes)
