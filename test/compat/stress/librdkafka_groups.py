"""Stresses librdkafka's group membership against a test broker, Millrace or Kafka, and prints counts as JSON.

    python librdkafka_groups.py <host:port> <scenario> <classic|consumer> <rounds> [consumers]

resubscribe  subscribes and unsubscribes at random intervals; counts errors
unsubscribe  unsubscribes while a revocation waits for poll(), then subscribes again; counts errors
revoke       revokes partitions whose first ListOffsets is in flight, then returns them; counts redeliveries
committed    the same with committed offsets, which need no ListOffsets, as in the compatibility matrix

It creates topics and groups named stress-*. Set the broker's group.consumer.heartbeat.interval.ms to 500 and
group.initial.rebalance.delay.ms to 0, and Kafka's group.consumer.assignment.interval.ms to 0.
"""
import json
import random
import sys
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

BOOTSTRAP, SCENARIO, PROTOCOL, ROUNDS = *sys.argv[1:4], int(sys.argv[4])
CONSUMERS = int(sys.argv[5]) if len(sys.argv) > 5 else 8
COMMON = {"bootstrap.servers": BOOTSTRAP, "log_level": 0}
PARTITIONS = 4
SECONDS_MAX = 60
SHARED_GROUP = f"stress-{uuid.uuid4()}"

admin = AdminClient(COMMON)
producer = Producer({**COMMON, "enable.idempotence": True})


def new_consumer(group, fetch_wait_ms=500):
    settings = {"group.id": group, "group.protocol": PROTOCOL, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    if PROTOCOL == "classic":
        settings["heartbeat.interval.ms"] = 500
    return Consumer({**COMMON, **settings, "fetch.wait.max.ms": fetch_wait_ms})


def write(topic, count):
    for index in range(count):
        producer.produce(topic, b"value", partition=index % PARTITIONS)
    producer.flush(SECONDS_MAX)


def create_topic(name):
    admin.create_topics([NewTopic(name, PARTITIONS)])[name].result(SECONDS_MAX)
    while admin.list_topics(name, SECONDS_MAX).topics[name].error:
        time.sleep(0.1)
    return name


def resubscribe(counts, rng):
    topic = SHARED_GROUP
    for _ in range(ROUNDS):
        consumer = new_consumer(SHARED_GROUP)
        try:
            consumer.committed([TopicPartition(topic, 0)], SECONDS_MAX)  # Connects to the coordinator.
            for step in [lambda: consumer.subscribe([topic]), consumer.unsubscribe] * 5:
                step()
                wait(consumer, 10 ** rng.uniform(-4, -1), polls=rng.random() < 0.5)
            consumer.subscribe([topic])
            wait(consumer, 0.3, polls=rng.random() < 0.5)
            wait(consumer, 0.3, polls=True)
        except KafkaException as exception:
            counts[exception.args[0].str()] += 1
        consumer.close()


def unsubscribe(counts, _):
    topic = create_topic(f"stress-{uuid.uuid4()}")
    for index in range(ROUNDS):
        consumer = new_consumer(f"{topic}-{index}")

        def subscribe(name):
            consumer.subscribe([name], on_assign=lambda *_: None, on_revoke=lambda *_: None)

        try:
            subscribe(topic)
            poll_until({consumer: []}, consumer.assignment)
            subscribe(SHARED_GROUP)
            wait(consumer, 0.7, polls=False)
            for polls in (False, True):
                consumer.unsubscribe()
                wait(consumer, 0.3, polls)
                subscribe(topic)
                wait(consumer, 0.3, polls=False)
                wait(consumer, 0.3, polls=True)
        except KafkaException as exception:
            counts[exception.args[0].str()] += 1
        consumer.close()


def wait(consumer, seconds, polls):
    message = consumer.poll(seconds) if polls else time.sleep(seconds)
    if message is not None and message.error():
        raise KafkaException(message.error())


def revoke(counts, _):
    for _ in range(ROUNDS):
        topic = create_topic(f"stress-{uuid.uuid4()}")
        # The ListOffsets for partitions without a committed offset queues behind the long Fetch for partition 0.
        first, second = new_consumer(topic, fetch_wait_ms=2000), new_consumer(topic)
        committed = range(PARTITIONS if SCENARIO == "committed" else 1)
        first.commit(offsets=[TopicPartition(topic, index, 0) for index in committed], asynchronous=False)
        read = {first: [], second: []}
        first.subscribe([topic])
        poll_until(read, lambda: len(first.assignment()) == PARTITIONS)
        poll_for(read, 0.2)
        second.subscribe([topic])
        poll_until(read, lambda: len(first.assignment()) == len(second.assignment()) == PARTITIONS // 2)
        for _ in range(10):
            write(topic, PARTITIONS)
            poll_for(read, 0.3)
        poll_until(read, lambda: all(len(partitions) >= 20 for partitions in read.values()))
        for consumer in read:
            consumer.commit(offsets=consumer.position(consumer.assignment()), asynchronous=False)
        second.close()
        read = {first: []}
        poll_until(read, lambda: len(first.assignment()) == PARTITIONS)
        poll_for(read, 0.5)
        counts["rounds with redelivery"] += bool(read[first])
        first.close()


def poll_until(read, holds):
    """Polls each consumer in `read` and appends the partition of each record to its list."""
    deadline = time.monotonic() + SECONDS_MAX
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"No progress in {SECONDS_MAX} s")
        for consumer, partitions in read.items():
            message = consumer.poll(0.05)
            if message is not None and not message.error():
                partitions.append(message.partition())


def poll_for(read, seconds):
    end = time.monotonic() + seconds
    poll_until(read, lambda: time.monotonic() > end)


def run(seed):
    counts = Counter(rounds=ROUNDS)
    scenarios = {"resubscribe": resubscribe, "unsubscribe": unsubscribe, "revoke": revoke, "committed": revoke}
    scenarios[SCENARIO](counts, random.Random(seed))
    return counts


create_topic(SHARED_GROUP)
with ThreadPoolExecutor(CONSUMERS) as pool:
    print(json.dumps(sum(pool.map(run, range(CONSUMERS)), Counter())))
