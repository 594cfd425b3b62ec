"""The confluent-kafka driver. drivers.ts describes its arguments, input and output."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer


def report(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def on_error(error):
    if error.fatal():
        report("fatal", error.str())


def produce(bootstrap, topic, request_timeout_ms, delivery_timeout_ms, *others):
    settings = {
        "bootstrap.servers": bootstrap,
        "enable.idempotence": True,
        "linger.ms": 20,
        "error_cb": on_error,
    }
    if int(request_timeout_ms):
        settings["request.timeout.ms"] = request_timeout_ms
    if int(delivery_timeout_ms):
        settings["delivery.timeout.ms"] = delivery_timeout_ms
    settings.update(setting.split("=") for setting in others)
    producer = Producer(settings)

    def on_delivery(error, message):
        name = message.key().decode()
        if error is None:
            report("stored", name, -1 if message.offset() is None else message.offset())
        else:
            # The Python binding does not expose librdkafka's persistence status.
            report("unknown", name, error.str())

    def poll():
        while True:
            producer.poll(0.1)

    threading.Thread(target=poll, daemon=True).start()
    report("ready")
    for line in sys.stdin:
        name, size = line.split()
        try:
            producer.produce(topic, key=name, value=name.ljust(int(size), "."), on_delivery=on_delivery)
        except KafkaException as error:
            report("absent", name, error)


def consume(bootstrap, topic, group, session_timeout_ms):
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "session.timeout.ms": session_timeout_ms,
            "heartbeat.interval.ms": 1000,
            "auto.commit.interval.ms": 200,
            "error_cb": on_error,
        }
    )
    consumer.subscribe([topic])
    report("ready")
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error() is None:
            report("read", message.offset())
        else:
            report("error", message.error().str())


{"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
