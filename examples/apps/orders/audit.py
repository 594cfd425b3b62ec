"""The audit stores one row for each event of the log "orders". It never stores a record's value."""

import sqlite3
import sys

import sidelog

db = sqlite3.connect("data/audit.db")
db.execute("PRAGMA journal_mode = WAL")
db.execute("CREATE TABLE IF NOT EXISTS events (id TEXT, customer TEXT, action TEXT, time INTEGER)")
db.execute("CREATE TABLE IF NOT EXISTS position (log_uid TEXT PRIMARY KEY, next INTEGER)")

client = sidelog.connect()
log_uid = client.describe_log("orders").uid
stored_uid, start = db.execute("SELECT log_uid, next FROM position").fetchone() or (log_uid, None)
if stored_uid != log_uid:
    sys.exit("the log was restored or recreated, so the audit's offset is invalid; see README.md")

print("audit is running", flush=True)
# If retention has deleted the record at `start`, consume raises an error instead of skipping events.
for record in client.consume("orders", start, follow=True):
    event_id = dict(record.headers).get("event-id", b"").decode(errors="replace")
    customer = (record.key or b"").decode(errors="replace")
    action = "erased" if record.value is None else "changed"
    # One transaction stores the event and the offset, so a crash neither repeats nor skips an event.
    with db:
        db.execute("INSERT INTO events VALUES (?, ?, ?, ?)", (event_id, customer, action, record.append_time))
        db.execute("REPLACE INTO position VALUES (?, ?)", (log_uid, record.offset + 1))
    print(f"audited {event_id}: {customer} {action}", flush=True)
