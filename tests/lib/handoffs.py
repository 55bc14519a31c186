"""Children that hand their state over (handoff_child.py): their specs, and what they recorded."""

import contextlib
import json
import os
import pathlib

HANDOFF_CHILD = os.path.join(os.path.dirname(os.path.abspath(__file__)), "handoff_child.py")


def handoff_spec(cluster, name, *options, **fields):
    records = os.path.join(cluster.directory, "handoffs")
    os.makedirs(records, exist_ok=True)
    pathlib.Path(records, name).touch()
    spec = {
        "name": name,
        "command": ["/usr/bin/python3", HANDOFF_CHILD, cluster.witness_dir, records, *options],
        "channel": True,
        "handoff_timeout_ms": 60000,
        "backoff": {"initial_ms": 50},
    }
    spec.update(fields)
    return spec


@contextlib.contextmanager
def held(cluster, name, step):
    """The child postpones this step until the block ends."""
    path = pathlib.Path(cluster.directory, "handoffs", f"{name}.{step}")
    path.touch()
    yield
    path.unlink()


def handoff_records(cluster, name, word):
    """The child's records of this kind, as (fence, number)."""
    with open(os.path.join(cluster.directory, "handoffs", name), encoding="ascii") as file:
        return [(fence, value) for kind, fence, value in map(json.loads, file) if kind == word]


def event_types(cluster, name):
    return [
        event["type"]
        for event in cluster.api("GET", f"/v1/children/{name}/events?limit=1000")["items"]
    ]


def timeline(cluster, name):
    return [
        event_type for event_type in event_types(cluster, name) if event_type.startswith("handoff_")
    ]
