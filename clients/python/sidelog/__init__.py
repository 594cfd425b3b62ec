"""The sidelog client: append records, read them, and process them as jobs.

For example:

    client = sidelog.connect()
    client.append("jobs", {"to": "ada"})
    client.work("jobs", "mail", lambda job: print(job.json()))

`AsyncClient` offers the same operations for asyncio. `Queue` and `AsyncQueue` run named functions as jobs.
"""

from ._async_client import AsyncClient, AsyncKeyFollower, AsyncPosition, AsyncProducer
from ._async_worker import AsyncWorker
from ._client import Client, connect
from ._core.admin import GroupChanges, GroupSettings
from ._core.append import Receipt
from ._core.compaction import CompactionStatus
from ._core.cron import Cron
from ._core.errors import Code, DamagedBatch, Error, KeyChanged, Refused, Unavailable
from ._core.group_info import GroupInfo, Lane
from ._core.job import Dead, Job, Retry, Snooze
from ._core.keys import BatchReceipt, KeyHistory
from ._core.logs import LogInfo, LogSettings
from ._core.records import Record
from ._core.scheduled import ScheduledRecord, ScheduledStatus
from ._core.status import JobStatus, NoResult
from ._core.table import TableCaughtUp, TableEvent, TableRecord, TableReset
from ._io.tls import load_tls
from ._links import sign_link
from ._streams import KeyFollower, Position, Producer
from ._tables import AsyncTableReader, TableReader
from ._tasks.async_queue import AsyncQueue, AsyncTask
from ._tasks.blocking_queue import Queue as Queue
from ._tasks.blocking_queue import Task as Task
from ._tasks.debounce import Debounce
from ._tasks.failures import StepFailed
from ._tasks.ids import UnknownJob
from ._tasks.job import AsyncTaskJob, TaskJob
from ._tasks.testing import QueueTester, RecordedJob
from ._tasks.values import DeadJob, EnqueueCall, Enqueued, OutputEvent, TaskStatus
from ._worker import Worker

# `Queue` and `Task` are omitted, so that `import *` does not hide the classes of the standard library.
__all__ = [
    "AsyncClient",
    "AsyncKeyFollower",
    "AsyncPosition",
    "AsyncProducer",
    "AsyncQueue",
    "AsyncTableReader",
    "AsyncTask",
    "AsyncTaskJob",
    "AsyncWorker",
    "BatchReceipt",
    "Client",
    "Code",
    "CompactionStatus",
    "Cron",
    "DamagedBatch",
    "Dead",
    "DeadJob",
    "Debounce",
    "EnqueueCall",
    "Enqueued",
    "Error",
    "GroupChanges",
    "GroupInfo",
    "GroupSettings",
    "Job",
    "JobStatus",
    "KeyChanged",
    "KeyFollower",
    "KeyHistory",
    "Lane",
    "LogInfo",
    "LogSettings",
    "NoResult",
    "OutputEvent",
    "Position",
    "Producer",
    "QueueTester",
    "Receipt",
    "Record",
    "RecordedJob",
    "Refused",
    "Retry",
    "ScheduledRecord",
    "ScheduledStatus",
    "Snooze",
    "StepFailed",
    "TableCaughtUp",
    "TableEvent",
    "TableReader",
    "TableRecord",
    "TableReset",
    "TaskJob",
    "TaskStatus",
    "Unavailable",
    "UnknownJob",
    "Worker",
    "connect",
    "load_tls",
    "sign_link",
]

# Tracebacks, dead letters and pickles name these classes by their public path.
for _exported in (
    Client,
    Code,
    DamagedBatch,
    Dead,
    Error,
    KeyChanged,
    NoResult,
    Receipt,
    Record,
    Refused,
    Retry,
    Snooze,
    StepFailed,
    Unavailable,
    UnknownJob,
):
    _exported.__module__ = __name__
