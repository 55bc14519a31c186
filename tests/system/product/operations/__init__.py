"""What users and failures do to a cluster.

An operation is a generator that receives the Model and the Dice. It changes the model to the
expected state, and then yields the Step that should lead there. To ask the Driver a question, it
yields a bare Call. When it ends, no release is unfinished, no fault remains, nothing is stopped or
drained, and `web` and `db` exist.

Most faults lie between two features. An operation that creates a temporary situation therefore
calls `meanwhile`, which draws other operations to perform in it."""

from tests.system.product.operations import files, keys, machines, settings, workloads  # noqa: F401
