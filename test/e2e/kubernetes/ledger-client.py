"""An application for ledger.ts: a producer and a group of librdkafka, which print what they are told as lines of JSON.

The argument is {"config": settings of librdkafka, "topic": name, "partitions": count, "replicas": count}. When standard input
ends, the producer stops, the group reads to the end, and a new consumer reads the whole topic.
"""
import json
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

SECONDS_BETWEEN_RECORDS = 0.02
SECONDS_MAX = 180

options = json.loads(sys.argv[1])
config, topic, partition_count = options["config"], options["topic"], options["partitions"]
printing = threading.Lock()
input_ended = threading.Event()
group_may_stop = threading.Event()
# By partition: the offset after the last acknowledged record, and after the last that the group has read.
end_offsets, group_offsets = {}, {}


def tell(kind, **fields):
    with printing:
        print(json.dumps({"kind": kind, **fields}), flush=True)


def tell_record(kind, message):
    tell(kind, partition=message.partition(), offset=message.offset(), id=message.key().decode(), content=message.value().decode())


def wait_until(is_done, what):
    deadline = time.monotonic() + SECONDS_MAX
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"Cannot {what} within {SECONDS_MAX} s")
        time.sleep(0.1)


def create_topic():
    admin = AdminClient(config)
    admin.create_topics([NewTopic(topic, partition_count, options["replicas"])], request_timeout=SECONDS_MAX)[topic].result()
    brokers = admin.list_topics(timeout=SECONDS_MAX).brokers.values()
    tell("brokers", addresses=sorted(f"{broker.host}:{broker.port}" for broker in brokers))


def produce():
    # Without a timeout, so that every record must be acknowledged in the end.
    producer = Producer({**config, "enable.idempotence": True, "acks": "all", "message.timeout.ms": 0})

    def on_delivery(error, message):
        if error:
            tell("error", message=f"record {message.key()}: {error}")
            return
        # librdkafka has no offset for a batch that only the response to a later one has acknowledged.
        if message.offset() is not None:
            end_offsets[message.partition()] = message.offset() + 1
        tell("acknowledged", id=message.key().decode(), offset=message.offset(), waitedMs=round(message.latency() * 1000))

    count = 0
    while not input_ended.wait(SECONDS_BETWEEN_RECORDS):
        partition, content = count % partition_count, f"{count} at {time.time()}"
        tell("sent", partition=partition, id=str(count), content=content)
        producer.produce(topic, content, str(count), partition, on_delivery=on_delivery)
        producer.poll(0)
        count += 1
    wait_until(lambda: producer.flush(1) == 0, "deliver the last records")


def consume_in_group():
    def on_commit(error, partitions):
        for each in partitions:
            if not error and not each.error and each.offset >= 0:
                tell("committed", partition=each.partition, offset=each.offset)

    own = {"group.id": topic, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 1000, "on_commit": on_commit}
    consumer = Consumer({**config, **own})
    consumer.subscribe([topic], on_assign=lambda *_: tell("assigned"))
    while not group_may_stop.is_set():
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            print(f"The group was told: {message.error()}", file=sys.stderr)
            continue
        tell_record("consumed", message)
        group_offsets[message.partition()] = message.offset() + 1
    consumer.close()


def read_all():
    consumer = Consumer({**config, "group.id": f"{topic}-final", "enable.auto.commit": False, "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partition_count)])
    ended = set()
    while len(ended) < partition_count:
        message = consumer.poll(SECONDS_MAX)
        if message is None:
            raise TimeoutError(f"Cannot read the topic: nothing came for {SECONDS_MAX} s")
        if not message.error():
            tell_record("stored", message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
        else:
            raise KafkaException(message.error())
    consumer.close()


def wait_for_input():
    sys.stdin.read()
    input_ended.set()


create_topic()
group = threading.Thread(target=consume_in_group, daemon=True)
group.start()
threading.Thread(target=wait_for_input, daemon=True).start()
produce()
wait_until(lambda: all(group_offsets.get(partition, 0) >= end for partition, end in end_offsets.items()), "read all records in the group")
group_may_stop.set()
group.join(SECONDS_MAX)
read_all()
