apiVersion: v2
name: millrace
description: A replicated log broker that speaks the Kafka protocol
type: application
version: 0.9.0
appVersion: 0.9.0
# The node id comes from the pod index label.
kubeVersion: '>=1.28.0-0'
