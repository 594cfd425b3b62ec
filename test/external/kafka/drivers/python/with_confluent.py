"""The driver for confluent-kafka, which wraps librdkafka."""

from concurrent.futures import Future
from contextlib import closing
from threading import Thread

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, OffsetSpec
from dispatch import encode, record_of, serve, signal

TIMEOUT_S = 60
# A consumer reports these errors and continues.
TRANSIENT_CODES = {KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION}

producers = {}


def config_of(request, **more):
    config = {"bootstrap.servers": request.address, "client.id": request.clientId}
    if request.ca:
        config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": request.ca, "sasl.mechanism": "PLAIN"}
        config |= {"sasl.username": request.user, "sasl.password": request.password}
    return config | {name.replace("_", "."): value for name, value in more.items()}


def produce(request):
    config = config_of(
        request,
        enable_idempotence=request.idempotent,
        compression_type=request.codec,
        batch_size=request.batchSize,
        linger_ms=100,
    )
    if request.transactionalId:
        return Producer(config | {"transactional.id": request.transactionalId}).init_transactions(TIMEOUT_S)
    errors = []
    producer = Producer(config, error_cb=errors.append)
    reports = []
    for record in request.records:
        producer.produce(
            request.topic,
            key=encode(record["key"]),
            value=encode(record["value"]),
            headers=[(name, encode(value)) for name, value in record["headers"]],
            timestamp=record["time"],
            on_delivery=lambda error, message: reports.append((error, message.offset())),
        )
        if request.resumeOn:
            producer.flush()
            request.emit(paused=True)
            signal(request.resumeOn).wait()
    # librdkafka reports a failed authentication to the callback, and keeps the records for a retry.
    while producer.flush(0.2) > 0:
        for error in errors:
            if error.code() == KafkaError._AUTHENTICATION:
                raise KafkaException(error)
    for error, _ in reports:
        if error:
            raise KafkaException(error)
    return [offset for _, offset in reports]


def poll(consumer):
    message = consumer.poll(0.1)
    if message is None or (message.error() and message.error().code() in TRANSIENT_CODES):
        return None
    if message.error():
        raise KafkaException(message.error())
    time = message.timestamp()[1]
    return record_of(
        message.topic(), message.offset(), message.key(), message.value(), message.headers(), time
    )


def read(request):
    with closing(Consumer(config_of(request, group_id="unused", enable_auto_commit=False))) as consumer:
        consumer.assign([TopicPartition(request.topic, 0, request.offset)])
        records = []
        while len(records) < request.count:
            if record := poll(consumer):
                records.append(record)
        return records


def consume(request):
    config = config_of(
        request,
        group_id=request.group,
        group_protocol=request.protocol,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        topic_metadata_refresh_interval_ms=1000,
        metadata_max_age_ms=60_000,
    )
    if request.assignor:
        config["group.remote.assignor"] = request.assignor
    if request.protocol == "classic":
        config |= {"session.timeout.ms": request.sessionMs, "heartbeat.interval.ms": 300}
        config["partition.assignment.strategy"] = "cooperative-sticky" if request.cooperative else "range"
    with closing(Consumer(config)) as consumer:
        consumer.subscribe(request.topics)
        while not signal(request.stopOn).is_set():
            if not (record := poll(consumer)):
                continue
            request.emit(record=record)
            if request.commitOn:
                signal(request.commitOn).wait()
            try:
                offsets = [TopicPartition(record["topic"], 0, record["offset"] + 1)]
                request.emit(committed=not consumer.commit(offsets=offsets, asynchronous=False)[0].error)
            except KafkaException:
                request.emit(committed=False)


def open_producer(request):
    producer = producers[request.topic] = Producer(config_of(request))

    def deliver_reports():
        while True:
            producer.poll(1)

    Thread(target=deliver_reports, daemon=True).start()


def send(request):
    report = Future()
    producers[request.topic].produce(
        request.topic, request.value, request.key, on_delivery=lambda *outcome: report.set_result(outcome)
    )
    error, message = report.result()
    if error:
        raise KafkaException(error)
    return message.partition()


def follow(request):
    config = config_of(request, group_id=request.group, auto_offset_reset="earliest")
    with closing(Consumer(config | request.settings)) as consumer:
        consumer.subscribe(request.topics)
        while True:
            if record := poll(consumer):
                request.emit(record=record)


def admin(call, convert=lambda result: None):
    """Makes an operation of a call that returns a dictionary with one future."""

    def operation(request):
        client = AdminClient(config_of(request))
        (future,) = call(client, request).values()
        return convert(future.result())

    return operation


def list_offsets(client, request):
    specs = {-2: OffsetSpec.earliest(), -1: OffsetSpec.latest()}
    spec = specs[request.time] if request.time < 0 else OffsetSpec.for_timestamp(request.time)
    return client.list_offsets({TopicPartition(request.topic, 0): spec})


def list_positions(client, request):
    partitions = [TopicPartition(request.topic, 0)]
    return client.list_consumer_group_offsets([ConsumerGroupTopicPartitions(request.group, partitions)])


def group_of(description):
    members = [{"memberId": one.member_id, "clientId": one.client_id} for one in description.members]
    return {"state": description.state.name.capitalize(), "members": members}


def code_of(error):
    if not isinstance(error, KafkaException):
        return None
    code = error.args[0].code()
    if code == KafkaError._AUTHENTICATION:
        return KafkaError.SASL_AUTHENTICATION_FAILED
    return code if code > 0 else None


OPERATIONS = {
    "produce": produce,
    "read": read,
    "consume": consume,
    "openProducer": open_producer,
    "send": send,
    "follow": follow,
    "offset": admin(list_offsets, lambda found: found.offset),
    "createTopic": admin(
        lambda client, r: client.create_topics([NewTopic(r.topic, r.partitions, 1, config=r.configs)])
    ),
    "deleteTopic": admin(lambda client, r: client.delete_topics([r.topic])),
    "listTopics": lambda r: list(AdminClient(config_of(r)).list_topics(timeout=TIMEOUT_S).topics),
    "topicConfigs": admin(
        lambda client, r: client.describe_configs([ConfigResource("topic", r.topic)]),
        lambda configs: {name: entry.value for name, entry in configs.items()},
    ),
    "listGroups": admin(
        lambda client, r: {"all": client.list_consumer_groups()},
        lambda listing: [one.group_id for one in listing.valid],
    ),
    "describeGroup": admin(lambda client, r: client.describe_consumer_groups([r.group]), group_of),
    "position": admin(list_positions, lambda group: max(-1, group.topic_partitions[0].offset)),
    "deleteGroup": admin(lambda client, r: client.delete_consumer_groups([r.group])),
}

serve(OPERATIONS, code_of)
