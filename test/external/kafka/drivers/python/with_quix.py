"""The driver for Quix Streams. An application needs a main thread, so each one runs in its own process."""

import json
import subprocess
import sys

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from dispatch import serve


def count_words(address, topic, group, state_dir, record_count):
    from quixstreams import Application

    # Every other setting has its default, including auto_offset_reset="latest".
    app = Application(address, consumer_group=group, state_dir=state_dir, commit_every=1, loglevel=None)
    counts = {}

    def count(word, state):
        counts[word] = state.get(word, 0) + 1
        state.set(word, counts[word])

    source = app.topic(topic, value_deserializer="str")
    app.dataframe(source).update(count, stateful=True)
    app.run(count=int(record_count))
    topics = AdminClient({"bootstrap.servers": address}).list_topics().topics
    changelog = next(name for name in topics if name.startswith(f"changelog__{group}"))
    print(json.dumps({"counts": counts, "changelog": changelog}))


def count(request):
    arguments = [request.address, request.topic, request.group, request.stateDir, str(request.count)]
    result = subprocess.run([sys.executable, __file__, *arguments], capture_output=True, text=True)
    if result.returncode != 0:
        raise RuntimeError(result.stderr[-1000:])
    return json.loads(result.stdout)


def set_retention(request):
    admin = AdminClient({"bootstrap.servers": request.address})
    entry = ConfigEntry(
        "delete.retention.ms", str(request.retentionMs), incremental_operation=AlterConfigOpType.SET
    )
    resource = ConfigResource("topic", request.topic, incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result()


if len(sys.argv) > 1:
    count_words(*sys.argv[1:])
else:
    serve({"count": count, "setRetention": set_retention}, lambda error: None)
