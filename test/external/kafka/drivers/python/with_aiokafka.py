"""The driver for aiokafka. Each request has its own event loop."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from threading import Thread

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.errors import KafkaError
from aiokafka.helpers import create_ssl_context
from dispatch import encode, record_of, serve, signal

producers = {}
open_clients = AsyncExitStack()


@asynccontextmanager
async def started(kind, request, *topics, **options):
    if request.ca:
        options |= {"security_protocol": "SASL_SSL", "ssl_context": create_ssl_context(cafile=request.ca)}
        options |= {"sasl_plain_username": request.user, "sasl_plain_password": request.password}
    client = kind(*topics, bootstrap_servers=request.address, client_id=request.clientId, **options)
    try:
        await client.start()
        yield client
    finally:
        await client.stop()


def convert(message):
    return record_of(
        message.topic, message.offset, message.key, message.value, message.headers, message.timestamp
    )


async def produce(request):
    options = {
        "enable_idempotence": request.idempotent,
        "compression_type": None if request.codec == "none" else request.codec,
        "transactional_id": request.transactionalId or None,
        "max_batch_size": request.batchSize,
    }
    async with started(AIOKafkaProducer, request, **options) as producer:
        if request.transactionalId:
            return None
        deliveries = []
        for record in request.records:
            key, value = encode(record["key"]), encode(record["value"])
            headers = [(name, encode(data)) for name, data in record["headers"]]
            deliveries.append(await producer.send(request.topic, value, key, None, record["time"], headers))
            if request.resumeOn:
                await deliveries[-1]
                request.emit(paused=True)
                await asyncio.to_thread(signal(request.resumeOn).wait)
        return [delivery.offset for delivery in await asyncio.gather(*deliveries)]


async def read(request):
    async with started(AIOKafkaConsumer, request) as consumer:
        partition = TopicPartition(request.topic, 0)
        consumer.assign([partition])
        consumer.seek(partition, request.offset)
        return [convert(await consumer.getone()) for _ in range(request.count)]


async def offset(request):
    async with started(AIOKafkaConsumer, request) as consumer:
        partition = TopicPartition(request.topic, 0)
        if request.time < 0:
            find = consumer.end_offsets if request.time == -1 else consumer.beginning_offsets
            return (await find([partition]))[partition]
        found = (await consumer.offsets_for_times({partition: request.time}))[partition]
        return found.offset if found else -1


async def consume(request):
    options = {
        "group_id": request.group,
        "enable_auto_commit": False,
        "auto_offset_reset": "earliest",
        "session_timeout_ms": request.sessionMs,
        "heartbeat_interval_ms": 300,
        "metadata_max_age_ms": 1000,
        "partition_assignment_strategy": [RangePartitionAssignor],
    }
    async with started(AIOKafkaConsumer, request, *request.topics, **options) as consumer:
        while not signal(request.stopOn).is_set():
            for partition, (message,) in (await consumer.getmany(timeout_ms=200, max_records=1)).items():
                request.emit(record=convert(message))
                if request.commitOn:
                    # Blocks the event loop, so that the consumer cannot rejoin its group before it commits.
                    signal(request.commitOn).wait()
                try:
                    await consumer.commit({partition: message.offset + 1})
                    request.emit(committed=True)
                except KafkaError:
                    request.emit(committed=False)


def open_producer(request):
    """The producer outlives the request, so its event loop runs in another thread."""
    loop = asyncio.new_event_loop()
    Thread(target=loop.run_forever, daemon=True).start()
    starting = open_clients.enter_async_context(started(AIOKafkaProducer, request))
    producers[request.topic] = asyncio.run_coroutine_threadsafe(starting, loop).result(), loop


def send(request):
    producer, loop = producers[request.topic]
    sending = producer.send_and_wait(request.topic, encode(request.value), encode(request.key))
    return asyncio.run_coroutine_threadsafe(sending, loop).result().partition


async def follow(request):
    options = {"group_id": request.group, "auto_offset_reset": "earliest"}
    async with started(AIOKafkaConsumer, request, *request.topics, **options) as consumer:
        async for message in consumer:
            request.emit(record=convert(message))


OPERATIONS = {"openProducer": open_producer, "send": send} | {
    one.__name__: lambda request, one=one: asyncio.run(one(request))
    for one in [produce, read, offset, consume, follow]
}

serve(OPERATIONS, lambda error: getattr(error, "errno", None))
