"""Decides when a client leaves a node that responds but cannot serve it."""

from __future__ import annotations

import math
import random

from .errors import Code

LEADERLESS_MAX = 1.0  # seconds that a node may report that it has no leader; an election takes less
_STAY_FIRST, _STAY_MAX = 2.0, 16.0
_OUTAGE_GAP = 60.0  # failures that are further apart belong to separate outages
_NODE_FAULTS = (Code.TIMEOUT, Code.LOG_STOPPED, Code.INTERNAL)  # one of these is enough to try another node


class Failover:
    """Tries each address once without delay, and then stays longer at each node.

    A client cannot tell a broken node from a broken cluster, and an outage must not cause a reconnect storm.
    """

    def __init__(self, address_count: int):
        self._address_count = address_count
        self._moves = 0  # during the current outage
        self._moved_at = self._stays_until = self._leaderless_since = -math.inf

    def connected(self) -> None:
        """Forgets the errors of the previous connection."""
        self._leaderless_since = -math.inf

    def suspects_node(self, code: int, now: float) -> bool:
        """Records an error response of the current node. Returns True if another node might do better."""
        if code != Code.NO_LEADER:
            return code in _NODE_FAULTS
        if now - self._leaderless_since > _OUTAGE_GAP:
            self._leaderless_since = now
        return now - self._leaderless_since >= LEADERLESS_MAX

    def try_move(self, now: float) -> bool:
        """Returns True, and counts the move, if there is another address and the client may move again."""
        if self._address_count < 2 or now < self._stays_until:
            return False
        self._moves = 1 if now - self._moved_at > _OUTAGE_GAP else self._moves + 1
        self._moved_at = now
        rounds = min(self._moves // self._address_count, 16)
        stay = min(_STAY_MAX, _STAY_FIRST * 2 ** (rounds - 1)) if rounds else 0
        self._stays_until = now + random.uniform(stay / 2, stay)
        return True
