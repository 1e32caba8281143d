# Sample configuration for kvnode --config. Validate it with kvnode config check --config FILE.
# The keys are the flag names in kvnode --help and docs/reference/configuration.md. Flags and environment
# variables override this file.
data-dir: /var/lib/ringfort
listen: 127.0.0.1:7401
gossip-listen: 127.0.0.1:7501
# For a cluster on several machines, replace 127.0.0.1 above with this machine's address and set the
# following. certs is this node's directory from kvctl cert create; the user ringfort must own it.
# name: n1
# certs: /etc/ringfort/certs   # chown -R ringfort: /etc/ringfort/certs
# join: [10.0.0.1:7401, 10.0.0.2:7401]
# zone: rack-1   # set it on all nodes or on none
# The HTTP, Redis and etcd ports are off unless they have an address. They use TLS if the node does.
# http-listen: 127.0.0.1:7601
# http-allowed-hosts: [kv.example.com]   # names that clients use, other than this node's own
# http-allowed-origins: [https://app.example.com]   # web pages that may use the HTTP API
# redis-listen: 127.0.0.1:7701
# redis-cluster-listen: 127.0.0.1:7801   # enable it on all nodes or on none
# advertise-redis-cluster: kv1.example.com:7801   # only if clients reach it at another address
# redis-sentinel-listen: 127.0.0.1:7901   # for Sentinel clients that cannot use redis-listen
# etcd-listen: 127.0.0.1:7201
# advertise-etcd: kv1.example.com:7201   # only if clients reach it at another address
log-format: json
max-client-memory: 512MiB
# cache-size: 1GiB   # default: one sixteenth of the available memory, at least 128MiB
# max-log-bytes: 1GiB   # default: 256MiB, or 1GiB on a large node
