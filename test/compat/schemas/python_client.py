"""Writes and reads records with the serializers of confluent-kafka. Usage: python_client.py ADDRESS write|read FORMAT TOPIC SCHEMA"""
import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

address, action, kind, topic, schema = sys.argv[1:]
registry = SchemaRegistryClient({"url": f"http://{address}"})
context = SerializationContext(topic, MessageField.VALUE)


def order_class():
    """The message of the test's schema, as protoc would describe it."""
    field = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
    message = file.message_type.add(name="Order")
    message.field.add(name="id", number=1, type=field.TYPE_INT32, label=field.LABEL_OPTIONAL)
    message.field.add(name="writer", number=2, type=field.TYPE_STRING, label=field.LABEL_OPTIONAL)
    if schema == "with-import":
        file.dependency.append(timestamp_pb2.DESCRIPTOR.name)
        message.field.add(name="at", number=3, type=field.TYPE_MESSAGE, type_name=".google.protobuf.Timestamp", label=field.LABEL_OPTIONAL)
    pool = descriptor_pool.Default()
    pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


if action == "write":
    value = {"id": 7, "writer": "python"}
    if kind == "PROTOBUF":
        order = order_class()
        payload = ProtobufSerializer(order, registry)(order(**value), context)
    else:
        payload = (AvroSerializer(registry, schema) if kind == "AVRO" else JSONSerializer(schema, registry))(value, context)
    producer = Producer({"bootstrap.servers": address, "enable.metrics.push": False})
    producer.produce(topic, payload)
    sys.exit(producer.flush(30))

if kind == "PROTOBUF":
    deserialize = ProtobufDeserializer(order_class(), {}, registry)
else:
    deserialize = AvroDeserializer(registry) if kind == "AVRO" else JSONDeserializer(None, None, registry)
consumer = Consumer({"bootstrap.servers": address, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "enable.metrics.push": False})
consumer.assign([TopicPartition(topic, 0, 0)])
values = []
while (record := consumer.poll(30)) is not None and record.error() is None:
    value = deserialize(record.value(), context)
    values.append({"id": value.id, "writer": value.writer} if kind == "PROTOBUF" else value)
print(json.dumps(values))
