"""Detects a rollback: a log without fsync can lose its newest records, and give their offsets to new ones.

The new records have a higher term. A request therefore names the term of the record before its offset, and
the server refuses it with LOG_CHANGED if that record has another term now.
"""

from __future__ import annotations

from struct import pack, unpack
from typing import NamedTuple

from .wire import NO_EXT, merge_ext

_TLV_PREV_TERM = 3


class TermRange(NamedTuple):
    """The records from `start` up to `end` have this term. The term 0 means that it is unknown."""

    start: int = 0
    end: int = 0
    term: int = 0

    def term_before(self, offset: int | None) -> int:
        return self.term if offset is not None and self.start < offset <= self.end else 0

    def followed_by(self, later: TermRange) -> TermRange:
        """Older terms are dropped, because the restart that ended them has made their records durable."""
        if later.term != self.term or later.start > self.end or later.end < self.start:
            return later
        return TermRange(min(self.start, later.start), max(self.end, later.end), self.term)


def reported_term(ext: dict[int, bytes]) -> int | None:
    """The term of the record before a read's start. Only a log that can roll back reports it."""
    return int(unpack(">Q", ext[_TLV_PREV_TERM])[0]) if _TLV_PREV_TERM in ext else None


def with_prev_term(ext: bytes, term: int) -> bytes:
    return merge_ext(ext, NO_EXT + pack(">HHQ", _TLV_PREV_TERM, 8, term)) if term else ext
