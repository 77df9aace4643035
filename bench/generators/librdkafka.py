"""The librdkafka load generator, through its Python package. See program.ts for its protocol, and ../load/generator.ts for the order."""

import json
import math
import os
import random
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition

# Without a rate, the latency of one record in this many is sampled. A prime, so that it visits all partitions.
SAMPLE_EVERY = 61
# More bytes than a batch holds, so that a codec finds no repeated value.
POOL_BYTES = 4 * 2**20
FLUSH_S = 120

order = json.loads(sys.argv[1])
topic, partitions = order["topic"], order["partitions"]
common = {"bootstrap.servers": order["bootstrap"], "enable.metrics.push": False, "socket.nagle.disable": True}
now = time.perf_counter_ns


def build_values():
    """Random bytes, or JSON if there is a codec."""
    source, size = random.Random(0), order["recordBytes"]
    event = b'{"user":"%012x","event":"page_view","status":200,"region":"eu-west"},'

    def value():
        if order["compression"] == "none":
            return source.randbytes(size)
        return b"".join(event % source.getrandbits(48) for _ in range(size // len(event) + 1))[:size]

    return [value() for _ in range(max(1, POOL_BYTES // size))]


def check(error, _message=None):
    if error is not None:
        raise RuntimeError(str(error))


def writer():
    """Connects the producers. The returned function writes for a time and waits for every acknowledgement."""
    values, rate = build_values(), order["ratePerSecond"]
    config = {
        **common,
        "enable.idempotence": True,
        "compression.type": order["compression"],
        "queue.buffering.max.messages": max(1, order["inFlightBytes"] // order["recordBytes"] // order["producers"]),
        # A paced record is sent at once. Otherwise the default of 5 ms applies.
        **({"linger.ms": 0} if rate else {}),
    }
    producers = [Producer(config) for _ in range(order["producers"])]

    def send(producer, index, on_delivery):
        while True:
            try:
                return producer.produce(topic, values[index % len(values)], b"%d" % index, index % partitions, on_delivery)
            except BufferError:
                producer.poll(0.001)

    def flush():
        if sum(producer.flush(FLUSH_S) for producer in producers) > 0:
            raise RuntimeError(f"records were not acknowledged within {FLUSH_S} s")

    for each in producers:
        for partition in range(partitions):
            send(each, partition, check)
    flush()

    def write(duration_ns):
        latency_ns, count, start = [], 0, now()

        def timed(since):
            def delivered(error, _message):
                check(error)
                latency_ns.append(now() - since)

            return delivered

        while rate and (due := start + count * 10**9 // rate) < start + duration_ns:
            producer = producers[count % len(producers)]
            while (wait_ns := due - now()) > 0:
                # poll() waits whole milliseconds, and returns early with an acknowledgement.
                if wait_ns >= 10**6:
                    producer.poll(wait_ns / 1e9)
                elif producer.poll(0) == 0:
                    time.sleep(min(wait_ns, 50_000) / 1e9)
            send(producer, count, timed(due))
            producer.poll(0)
            count += 1
        while not rate and now() - start < duration_ns and count < order.get("recordsMax", math.inf):
            for producer in producers:
                send(producer, count, timed(now()))
                for index in range(count + 1, count + SAMPLE_EVERY):
                    send(producer, index, check)
                count += SAMPLE_EVERY
                producer.poll(0)
        flush()
        return {"records": count, "bytes": count * order["recordBytes"], "latencyNs": latency_ns}

    return write


def reader():
    """The returned function reads the whole topic, at least once, until the time has passed."""
    consumer = Consumer(
        {
            **common,
            "group.id": "bench",
            "enable.auto.commit": False,
            "check.crcs": True,
            # By default it pauses for a second when its queue is full, which would penalize the faster broker.
            "queued.min.messages": 10_000_000,
            "fetch.queue.backoff.ms": 5,
            # The next pass waits for the fetch that reached the end.
            "fetch.wait.max.ms": 5,
        }
    )

    def read(duration_ns):
        records, size, start = 0, 0, now()
        while records == 0 or now() - start < duration_ns:
            consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
            end = records + order["records"]
            while records < end:
                messages = consumer.consume(min(1000, end - records), timeout=1)
                for message in messages:
                    check(message.error())
                records += len(messages)
                size += sum(map(len, messages))
        return {"records": records, "bytes": size}

    return read


def main():
    started = threading.Event()

    def watch_input():
        while os.read(0, 1):
            started.set()
        os._exit(1)

    threading.Thread(target=watch_input, daemon=True).start()
    run = writer() if order["kind"] == "write" else reader()
    run(order["leadInMs"] * 1e6)
    print("ready", flush=True)
    started.wait()
    start, start_cpu = now(), time.process_time()
    total = run(order["durationMs"] * 1e6)
    print(json.dumps({**total, "elapsedMs": (now() - start) / 1e6, "cpuMs": (time.process_time() - start_cpu) * 1e3}), flush=True)
    os._exit(0)  # Closing the clients would only take time.


main()
