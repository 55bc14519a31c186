"""What really ran, according to the children (recorder.c) and the kernel."""

import pathlib
import typing

from tests.lib.harness import process_alive


class Process(typing.NamedTuple):
    pid: int
    name: str
    node: str
    version: str
    secret: str

    @property
    def workload(self):
        return self.name.partition("-")[0]

    @property
    def is_job(self):
        return self.version.startswith("job")


class Journal:
    """Divides the events into periods without gaps, so that a late effect of one step is noticed
    in a later step."""

    def __init__(self, directory):
        self.path = pathlib.Path(directory, "journal.log")
        self.path.touch()
        self.offset = 0
        self.alive, self.ready = set(), set()
        self.begin_period()

    def begin_period(self):
        self.alive_before, self.ready_before = set(self.alive), set(self.ready)
        self.events = []  # of this period: ("start", "ready", "reload" or "stop", Process)

    def has_news(self):
        return self.path.stat().st_size > self.offset

    def read(self):
        for line in self.path.read_text()[self.offset :].split("\n")[:-1]:
            self.offset += len(line) + 1
            event, pid, *fields = line.split()
            self.events.append((event, Process(int(pid), *fields)))
        # A process that is killed records no stop.
        not_stopped = (self.alive_before | self.recorded("start")) - self.recorded("stop")
        self.alive = {process for process in not_stopped if process_alive(process.pid)}
        self.ready = (self.ready_before | self.recorded("ready")) & self.alive

    def recorded(self, wanted):
        """The processes that have recorded this event in this period."""
        return {process for event, process in self.events if event == wanted}
