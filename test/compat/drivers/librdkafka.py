"""librdkafka, by its Python binding, for the compatibility tests: the protocol is drawn in support/driver.ts."""
import json
import sys
import time

import confluent_kafka
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from lines import serve

SECONDS_MAX = 30
SETTINGS = json.loads(sys.argv[1])
COMMON = {"bootstrap.servers": ",".join(SETTINGS["bootstrap"])}

producers = {}
transactional = None
member = None
taken = {}


admin = AdminClient(COMMON)


def list_metadata():
    """librdkafka retries a failed login indefinitely, and reports it only to the error callback."""
    errors = []
    client = AdminClient({**COMMON, "error_cb": errors.append})
    for _ in range(SECONDS_MAX):
        try:
            return client.list_topics(timeout=1)
        except KafkaException:
            client.poll(0)
            if any(error.code() == KafkaError._AUTHENTICATION for error in errors):
                break
    raise ConnectionError(errors)


def connect():
    metadata = list_metadata()
    version = f"{confluent_kafka.libversion()[0]} (confluent-kafka {confluent_kafka.__version__} for Python)"
    return {"version": version, "brokers": sorted(metadata.brokers)}


def only(futures):
    (future,) = futures.values()
    return future.result(SECONDS_MAX)


def create_topic(topic, partitions, replicas):
    only(admin.create_topics([NewTopic(topic, num_partitions=partitions, replication_factor=replicas)]))


def describe_topic(topic):
    found = admin.list_topics(timeout=SECONDS_MAX).topics.get(topic)
    return None if found is None or found.error is not None else len(found.partitions)


def delete_topic(topic):
    only(admin.delete_topics([topic]))


def produce(topic, codec, idempotent, records):
    producer = producers.get((codec, idempotent))
    if producer is None:
        own = {"compression.type": codec, "enable.idempotence": idempotent, "acks": "all", "linger.ms": 5}
        producer = producers[codec, idempotent] = Producer({**COMMON, **own})
    return send(producer, topic, records)


def send(producer, topic, records):
    offsets = [None] * len(records)

    def reporter(index):
        def report(error, message):
            if error is None:
                offsets[index] = message.offset()
            else:
                print(f"record {index}: {error}", file=sys.stderr)

        return report

    for index, record in enumerate(records):
        producer.produce(topic, value=record["value"], partition=record["partition"], on_delivery=reporter(index))
        producer.poll(0)
    producer.flush(2 * SECONDS_MAX)
    return offsets


def of(message):
    return {"partition": message.partition(), "offset": message.offset(), "value": message.value().decode()}


def read(topic, partition, count, **place):
    consumer = Consumer({**COMMON, "group.id": "reader-unused", "enable.auto.commit": False})
    start = place["from"].get("offset")
    if start is None:
        asked = TopicPartition(topic, partition, place["from"]["time"])
        start = consumer.offsets_for_times([asked], SECONDS_MAX)[0].offset
    consumer.assign([TopicPartition(topic, partition, start)])
    records = []
    while len(records) < count:
        message = consumer.poll(SECONDS_MAX)
        if message is None:
            raise TimeoutError(f"nothing came for {SECONDS_MAX} s after {len(records)} of {count} records")
        if message.error() is not None:
            raise KafkaException(message.error())
        records.append(of(message))
    consumer.close()
    return records


def join(group, topic, count=None):
    global member
    own = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    if SETTINGS["protocol"] == "consumer":
        own["group.protocol"] = "consumer"
    else:
        own["heartbeat.interval.ms"] = 500
        own["session.timeout.ms"] = 10_000
    member = Consumer({**COMMON, **own})
    member.subscribe([topic])


def assign(topic, count):
    global member
    member = Consumer({**COMMON, "group.id": "reader-unused", "enable.auto.commit": False})
    member.assign([TopicPartition(topic, partition, 0) for partition in range(count)])


waiting = []


def poll(until, ms):
    """Polls until something holds, at most `ms`."""
    deadline = time.monotonic() + ms / 1000
    while not until() and (left := deadline - time.monotonic()) > 0:
        message = member.poll(min(left, 0.1))
        if message is None:
            continue
        if message.error() is None:
            waiting.append(message)
        elif not message.error().retriable():
            print(f"consumer: {message.error()}", file=sys.stderr)


def owned(count, ms):
    poll(lambda: len(member.assignment()) == count, ms)
    return sorted(each.partition for each in member.assignment())


def take(count, ms):
    poll(lambda: len(waiting) >= count, ms)
    messages = waiting[:count]
    del waiting[:count]
    for message in messages:
        taken[message.topic(), message.partition()] = message.offset() + 1
    return [of(message) for message in messages]


def commit():
    member.commit(offsets=[TopicPartition(*key, offset) for key, offset in taken.items()], asynchronous=False)


def leave():
    global member
    member.close()
    member = None
    taken.clear()
    waiting.clear()


def secure(security):
    global admin
    producers.clear()
    protocol = ("SASL_" if "mechanism" in security else "") + ("SSL" if "caFile" in security else "PLAINTEXT")
    COMMON.clear()
    COMMON["security.protocol"] = protocol
    fields = {
        "bootstrap.servers": "address",
        "ssl.ca.location": "caFile",
        "ssl.key.location": "identityFile",
        "ssl.certificate.location": "identityFile",
        "sasl.mechanism": "mechanism",
    }
    if "tokenUrl" in security:
        COMMON["sasl.oauthbearer.method"] = "oidc"
        fields["sasl.oauthbearer.token.endpoint.url"] = "tokenUrl"
        fields["sasl.oauthbearer.client.id"] = "username"
        fields["sasl.oauthbearer.client.secret"] = "password"
    else:
        fields["sasl.username"] = "username"
        fields["sasl.password"] = "password"
    COMMON.update({key: security[field] for key, field in fields.items() if field in security})
    admin = AdminClient(COMMON)


def txn_init(id):
    global transactional
    transactional = Producer({**COMMON, "transactional.id": id})
    transactional.init_transactions(2 * SECONDS_MAX)


def txn_send(topic, records):
    transactional.begin_transaction()
    if None in send(transactional, topic, records):
        raise IOError("Cannot send all records")


def txn_end(commit):
    end = transactional.commit_transaction if commit else transactional.abort_transaction
    end(2 * SECONDS_MAX)


def txn_copy(id, group, topic, target, count, commit):
    txn_init(id)
    join(group, topic)
    txn_send(target, take(count, SECONDS_MAX * 1000))
    offsets = [TopicPartition(*key, offset) for key, offset in taken.items()]
    transactional.send_offsets_to_transaction(offsets, member.consumer_group_metadata(), SECONDS_MAX)
    txn_end(commit)
    leave()


COMMANDS = (connect, create_topic, describe_topic, delete_topic, produce, read, join, owned, take, commit, leave)
COMMANDS += (assign, secure, txn_init, txn_send, txn_end, txn_copy)
serve({each.__name__: each for each in COMMANDS}, lambda: member and member.close())
