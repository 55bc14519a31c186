"""What a seed decides before anything happens: the size of the cluster, and a service's limits."""

import typing

KIB, MIB = 1 << 10, 1 << 20
SITE, ROOM = "site", "room"  # see tenant.py
DEFAULT_MAX_RUNNING = 100


class Setting(typing.NamedTuple):
    """None leaves brood's default. Sizes are in bytes."""

    kind: str
    machines: int = 1
    machine_disk: int = 400 * MIB
    retention_s: int | None = None
    start_s: float = 0  # how long the program takes to start
    max_running: int | None = None
    idle_s: int | None = None
    # Of a site:
    disk: int | None = None
    memory: int | None = None
    pids: int | None = None
    output_rate: int | None = None
    interval: str | None = None
    keep: str | None = None
    durable_responses: bool | None = None
    # Of a room.
    max_state: int | None = None

    @property
    def places(self):
        return self.max_running or DEFAULT_MAX_RUNNING

    def fields(self):
        """Its part of the service's manifest."""

        def given(**values):
            return {name: value for name, value in values.items() if value}

        def size(value):
            return value and f"{value // KIB}K"

        return given(
            on_demand=given(
                max_running=self.max_running,
                idle=self.idle_s and f"{self.idle_s}s",
                max_state=size(self.max_state),
            ),
            limits=given(
                disk=size(self.disk),
                memory=size(self.memory),
                pids=self.pids,
                output_rate=size(self.output_rate),
            ),
            saves=given(
                interval=self.interval,
                keep=self.keep,
                durable_responses=self.durable_responses,
            ),
        )


CHOICES = {
    "machines": (1, 3),
    "machine_disk": (300 * MIB, 400 * MIB),
    "retention_s": (None, 10),
    "start_s": (0, 0, 0.5, 2),
    "max_running": (None, 2, 3, 3, 5),
    "idle_s": (None, 3),
}
CHOICES_OF_KIND = {
    SITE: {
        "disk": (None, 4 * MIB),
        "memory": (None, 64 * MIB),
        "pids": (None, 24),
        "output_rate": (None, 64 * KIB),
        "interval": (None, None, "1s"),
        "keep": (None, None, "1h"),
        "durable_responses": (None, True),
    },
    ROOM: {"max_state": (None, None, None, 48 * KIB)},
}


def draw_setting(dice):
    kind = dice.choice((SITE, ROOM))
    choices = CHOICES | CHOICES_OF_KIND[kind]
    return Setting(kind, **{name: dice.choice(values) for name, values in choices.items()})
