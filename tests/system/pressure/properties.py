"""What users may expect of a cluster in which nothing is broken, however hard it is used."""

import enum


class Property(enum.Enum):
    ISOLATION = "one key's behaviour makes no other key fail"
    RECOVERY = "a service recovers once its clients have left"
    RETENTION = "data disappears only after a command that says so"
    REFUSAL = "a request that does no harm is served, or is refused at a limit"
    ONCE = "work that was accepted is done, and only once"
    TRUTH = "an exit code or a 404 is true"
    SLEEP = "a command gives the same answer for a sleeping key as for an awake one"


class Violation(Exception):
    def __init__(self, broken, evidence):
        super().__init__(f"{broken.value}: {evidence}")


def require(condition, broken, evidence):
    if not condition:
        raise Violation(broken, evidence)
