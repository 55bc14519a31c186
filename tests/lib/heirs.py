"""Children that hand their state over (heir.py): their specs, and what they recorded."""

import json
import os

HEIR = os.path.join(os.path.dirname(os.path.abspath(__file__)), "heir.py")


def heir_spec(cluster, name, *options, **fields):
    heirs = os.path.join(cluster.directory, "heirs")
    os.makedirs(heirs, exist_ok=True)
    spec = {
        "name": name,
        "command": ["/usr/bin/python3", HEIR, cluster.testimony, heirs, *options],
        "channel": True,
        "backoff": {"initial_ms": 50},
    }
    spec.update(fields)
    return spec


def told(cluster, name, word):
    """The child's records of this kind, as (fence, number)."""
    with open(os.path.join(cluster.directory, "heirs", name), encoding="ascii") as file:
        return [(fence, value) for kind, fence, value in map(json.loads, file) if kind == word]


def event_types(cluster, name):
    return [
        event["type"]
        for event in cluster.ask("GET", f"/v1/children/{name}/events?limit=1000")["items"]
    ]


def timeline(cluster, name):
    return [
        event_type for event_type in event_types(cluster, name) if event_type.startswith("handoff_")
    ]
