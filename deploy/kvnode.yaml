# A node's configuration: kvnode --config kvnode.yaml (check it: kvnode config check --config kvnode.yaml).
# Keys are the names of the flags in kvnode --help; flags and variables come before this file.
data-dir: /var/lib/ringfort
listen: 127.0.0.1:7401
gossip-listen: 127.0.0.1:7501
# On several machines, with the machine's own address instead of 127.0.0.1:
# name: n1
# certs: /etc/ringfort/certs   # this node's directory of kvctl cert create; chown -R ringfort: /etc/ringfort/certs
# join: [10.0.0.1:7401, 10.0.0.2:7401]
# zone: rack-1
log-format: json
max-client-memory: 512MiB
# cache-size: 1GiB   # default: a sixteenth of the memory, at least 128MiB
max-log-bytes: 256MiB
