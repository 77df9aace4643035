#!/bin/sh
# Stands where the images of Apache Kafka and Confluent have their start script.
exec millrace start --kafka-env "$@"
