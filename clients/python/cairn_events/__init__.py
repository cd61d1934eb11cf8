"""Client of Cairn, an event store that a cluster agrees on."""

from ._aggregate import Aggregate
from ._checkpoint import AsyncCheckpoint, Checkpoint, CheckpointFile
from ._client import AsyncCairn, Cairn
from ._decide import Decision
from ._event import Delivery, Event, reaction_id
from ._follow_rows import RowBatch
from ._loaded import Loaded, Missed
from ._process import AsyncProcess, Process
from ._process_failure import Failure
from ._process_run import Step
from ._process_status import ProcessStatus
from ._process_test import AsyncProcessTest, ProcessTest
from ._verdicts import Park, RetryIn
from ._writes import CancelTimer, NewTimer
from .errors import CairnError, Closed, Conflict, OutcomeUnknown, Problem, Unavailable

__all__ = [
    "Aggregate", "AsyncCairn", "AsyncCheckpoint", "AsyncProcess", "AsyncProcessTest", "Cairn", "CairnError", "CancelTimer", "Checkpoint",
    "CheckpointFile", "Closed", "Conflict", "Decision", "Delivery", "Event", "Failure", "Loaded", "Missed", "NewTimer", "OutcomeUnknown", "Park",
    "Problem", "Process", "ProcessStatus", "ProcessTest", "RetryIn", "RowBatch", "Step", "Unavailable", "reaction_id",
]
