"""A confluent-kafka client. A record is "TOPIC PARTITION KEY VALUE", where NULL is a tombstone."""

import sys

from confluent_kafka import Consumer, Producer


def report(event, error, message):
    if error is not None:
        print("fatal", error.str(), flush=True)
        return
    key, value = message.key().decode(), (message.value() or b"NULL").decode()
    print(event, message.topic(), message.partition(), message.offset(), key, value, flush=True)


def produce(settings):
    """Each input line has records that are separated by commas."""
    producer = Producer({**settings, "enable.idempotence": True})
    for line in sys.stdin:
        for topic, partition, key, value in map(str.split, line.split(",")):
            producer.produce(
                topic,
                partition=int(partition),
                key=key,
                value=None if value == "NULL" else value,
                on_delivery=lambda error, message: report("stored", error, message),
            )
        producer.flush()


def consume(settings, group, protocol, *topics):
    settings |= {
        "group.id": group,
        "group.protocol": protocol,
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 200,
    }
    if protocol == "classic":
        settings |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}
    consumer = Consumer(settings)
    consumer.subscribe(list(topics))
    while True:
        message = consumer.poll(1)
        if message is not None:
            report("read", message.error(), message)


role, bootstrap, *arguments = sys.argv[1:]
common = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 500}
{"produce": produce, "consume": consume}[role](common, *arguments)
