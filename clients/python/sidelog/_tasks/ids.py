"""The codec of job ids (docs/reference/tasks.md#job-ids)."""

from __future__ import annotations

import base64
import re
import zlib
from struct import pack, unpack
from typing import NamedTuple

from .._core.errors import Code, Error
from .._core.wire import U64_MAX

_APPENDED_ID, _DELAYED_ID = 1, 2


class UnknownJob(Error, LookupError):
    """An id identifies no job of this queue. `reason` is "malformed", "foreign" or "forgotten"."""

    def __init__(self, reason: str, message: str):
        super().__init__(Code.INVALID_ARGUMENT, message)
        self.reason, self.args = reason, (message,)


class JobRef(NamedTuple):
    log_uid: bytes
    number: int  # the offset, or the scheduled id of a delayed job
    is_delayed: bool = False

    @property
    def id(self) -> str:
        data = pack(">B16sxQ", _DELAYED_ID if self.is_delayed else _APPENDED_ID, self.log_uid, self.number)
        return "job_" + base64.urlsafe_b64encode(data + pack(">I", zlib.crc32(data))).decode()


def decode_job_id(job_id: str) -> JobRef:
    if not isinstance(job_id, str) or not re.fullmatch(r"job_[\w-]{40}", job_id, re.ASCII):
        raise UnknownJob(
            "malformed", f'a job id must be "job_" followed by 40 characters, not {job_id!r:.64}'
        )
    data = base64.urlsafe_b64decode(job_id[4:])
    kind, log_uid, high_byte, number, checksum = unpack(">B16sBQI", data)
    if checksum != zlib.crc32(data[:-4]):
        raise UnknownJob("malformed", f"the job id {job_id} has a wrong checksum; check it for a typo")
    if kind not in (_APPENDED_ID, _DELAYED_ID) or high_byte or number > U64_MAX:
        raise UnknownJob("malformed", f"the job id {job_id} has a format that this release does not support")
    return JobRef(log_uid, number, kind == _DELAYED_ID)


def foreign_job(job_id: str, queue_name: str) -> UnknownJob:
    causes = "it is from another queue, or its log has since been deleted or restored"
    return UnknownJob("foreign", f'the job id {job_id} does not belong to the queue "{queue_name}": {causes}')
