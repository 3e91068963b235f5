apiVersion: v2
name: perdure
description: A replicated message store, with gRPC, HTTP and AMQP 0-9-1
type: application
version: 0.7.0
appVersion: 0.7.0
home: https://github.com/perdure/perdure
