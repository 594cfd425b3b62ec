"""Recorders for the `eventsourcing` package that store their events in one log with a key index.

An aggregate is a key, and an event's notification id is its offset plus 1. A tracking record is appended in
the same batch as its events, so both are stored or neither is.
"""

import time
from itertools import islice, takewhile
from uuid import UUID

import sidelog
from eventsourcing.persistence import (
    AggregateRecorder,
    ApplicationRecorder,
    IntegrityError,
    Notification,
    ProcessRecorder,
    StoredEvent,
    Subscription,
)

POLL_INTERVAL = 0.05


def aggregate_key(originator_id):
    return f"{'uuid' if isinstance(originator_id, UUID) else 'text'}/{originator_id}".encode()


def tracking_key(application_name):
    return f"tracking/{application_name}".encode()


def is_event(record):
    return not record.key.startswith(b"tracking/")


def version_of(record):
    return int(dict(record.headers)["version"])


def record_of(event):
    headers = {"version": str(event.originator_version), "topic": event.topic}
    return sidelog.Record(event.state, aggregate_key(event.originator_id), headers=headers)


def fields_of(record):
    kind, _, name = record.key.decode().partition("/")
    return {
        "originator_id": UUID(name) if kind == "uuid" else name,
        "originator_version": version_of(record),
        "topic": dict(record.headers)["topic"].decode(),
        "state": record.value,
    }


class SidelogAggregateRecorder(AggregateRecorder):
    def __init__(self, client, log):
        self.client, self.log = client, log
        client.create_log(log, key_index=True)

    def insert_events(self, stored_events, **kwargs):
        self._append([record_of(event) for event in stored_events])

    def select_events(self, originator_id, *, gt=None, lte=None, desc=False, limit=None):
        wants_newest = desc and limit == 1 and lte is None
        records = self.client.fetch_key(self.log, aggregate_key(originator_id), last=wants_newest).records
        events = [
            StoredEvent(**fields_of(record))
            for record in (reversed(records) if desc else records)
            if (gt is None or version_of(record) > gt) and (lte is None or version_of(record) <= lte)
        ]
        return events[:limit]

    def _append(self, records):
        """Stores the records if each has a higher version than the one before it. Returns their offsets."""
        while records:
            newest = {
                key: self.client.fetch_key(self.log, key, last=True) for key in {r.key for r in records}
            }
            versions = {key: version_of(found.records[0]) for key, found in newest.items() if found.records}
            for record in records:
                if version_of(record) <= versions.get(record.key, -1):
                    raise IntegrityError(f"{record.key.decode()} already has version {versions[record.key]}")
                versions[record.key] = version_of(record)
            conditions = {key: found.next_offset for key, found in newest.items()}
            try:
                receipt = self.client.append_if(self.log, records, conditions)
            except sidelog.KeyChanged:
                continue  # the other writer's version may be lower than ours
            return range(receipt.offset, receipt.next_offset)
        return range(0)


class SidelogApplicationRecorder(SidelogAggregateRecorder, ApplicationRecorder):
    def insert_events(self, stored_events, **kwargs):
        return [offset + 1 for offset in self._append([record_of(event) for event in stored_events])]

    def select_notifications(self, start, limit, stop=None, topics=(), *, inclusive_of_start=True):
        offset = max(0, (start or 0) - inclusive_of_start)
        if offset >= self._end():
            return []
        events = filter(is_event, self.client.consume(self.log, offset))
        notifications = (Notification(id=record.offset + 1, **fields_of(record)) for record in events)
        in_range = takewhile(lambda each: stop is None or each.id <= stop, notifications)
        return list(islice((each for each in in_range if not topics or each.topic in topics), limit))

    def max_notification_id(self):
        for offset in reversed(range(self._end())):
            if is_event(next(self.client.consume(self.log, offset))):
                return offset + 1
        return None

    def subscribe(self, gt=None, topics=()):
        return SidelogSubscription(self, gt, topics)

    def _end(self):
        return self.client.fetch_key(self.log, b"", last=True).next_offset


class SidelogSubscription(Subscription):
    def __next__(self):
        while not self._has_been_stopped:
            for notification in self._recorder.select_notifications(
                self._last_notification_id, 1, topics=self._topics, inclusive_of_start=False
            ):
                self._last_notification_id = notification.id
                return notification
            time.sleep(POLL_INTERVAL)
        raise StopIteration


class SidelogProcessRecorder(SidelogApplicationRecorder, ProcessRecorder):
    def insert_events(self, stored_events, *, tracking=None, **kwargs):
        records = [record_of(event) for event in stored_events]
        if tracking is not None:
            headers = {"version": str(tracking.notification_id)}
            records.append(sidelog.Record(None, tracking_key(tracking.application_name), headers=headers))
        return [offset + 1 for offset in self._append(records)[: len(stored_events)]]

    def insert_tracking(self, tracking):
        self.insert_events([], tracking=tracking)

    def max_tracking_id(self, application_name):
        records = self.client.fetch_key(self.log, tracking_key(application_name), last=True).records
        return version_of(records[0]) if records else None
