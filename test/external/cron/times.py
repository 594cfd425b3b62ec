"""Prints cronsim's due times. Each input line is [expression, zone, start in ms, count], as JSON."""

import itertools
import json
import sys
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo, reset_tzpath

from cronsim import CronSim, CronSimError

# Use the pinned tzdata package instead of the system's database.
reset_tzpath([])

# The clocks of these zones have changed at midnight, off the hour, or by half an hour. For an expression
# without a fixed time, cronsim then misses matching times, yields times that do not match, or never returns.
IRREGULAR_ZONES = [
    "America/Havana",
    "America/Santiago",
    "America/Sao_Paulo",
    "America/St_Johns",
    "Asia/Beirut",
    "Asia/Tehran",
    "Atlantic/Azores",
    "Africa/Casablanca",
    "Australia/Lord_Howe",
    "Pacific/Apia",
    "Pacific/Chatham",
]
MARGIN = timedelta(hours=3)


def by_wall_clock(expression, start, count):
    """Lets cronsim match local times without a zone, and returns each instant when the clock shows one."""
    instants, enough_at = set(), None
    for local in CronSim(expression, start.replace(tzinfo=None) - MARGIN):
        for fold in (0, 1):
            instant = local.replace(tzinfo=start.tzinfo, fold=fold).timestamp()
            exists = datetime.fromtimestamp(instant, start.tzinfo).replace(tzinfo=None) == local
            if exists and instant > start.timestamp():
                instants.add(instant)
        if len(instants) >= count:
            enough_at = enough_at or local
            if local > enough_at + MARGIN:
                break
    return sorted(instants)[:count]


def due_times(expression, zone, start_ms, count):
    start = datetime.fromtimestamp(start_ms / 1000, ZoneInfo(zone))
    if zone in IRREGULAR_ZONES and any(field.startswith("*") for field in expression.split()[:2]):
        return by_wall_clock(expression, start, count)
    return [time.timestamp() for time in itertools.islice(CronSim(expression, start), count)]


for line in sys.stdin:
    try:
        print(json.dumps([round(seconds * 1000) for seconds in due_times(*json.loads(line))]))
    except CronSimError:
        print("null")
