# Three nodes on one machine, for development; see docs/operate/install.md. They have no TLS and no
# authentication, so keep their ports on 127.0.0.1. Load the image that make dist builds, and run:
#
#   docker compose up -d
#   kvctl cluster init --wait
#   kvctl put greeting hello

name: ringfort

x-image: &image
  image: ringfort:0.8.0
  pull_policy: never # The image is in no registry.

x-node: &node
  <<: *image
  command: ["--insecure", "--join=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"]
  network_mode: service:network
  depends_on: # With restart, docker compose restart starts the network before the nodes.
    network: {condition: service_started, restart: true}
  restart: on-failure
  stop_grace_period: 30s

services:
  # A node advertises one address to clients and to its peers. The nodes share this idle container's
  # network, so that 127.0.0.1:7402 leads to n2 both from the host and from n1. A node cannot own
  # the network, because it would cut the others off when it stops.
  network:
    <<: *image
    entrypoint: [/bin/pause]
    healthcheck: {test: [NONE]}
    tmpfs: [/data] # Otherwise, each of these containers leaves an anonymous volume behind.
    restart: on-failure
    ports: # Both sides must have the port that the node advertises.
      - 127.0.0.1:7401:7401
      - 127.0.0.1:7402:7402
      - 127.0.0.1:7403:7403
      # An application that shares this network must publish its ports here too.

  n1:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n1
      RINGFORT_NODE_LISTEN: 0.0.0.0:7401
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7401
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7501
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7481
    volumes: ["n1:/data"]

  n2:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n2
      RINGFORT_NODE_LISTEN: 0.0.0.0:7402
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7402
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7502
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7482
    volumes: ["n2:/data"]

  n3:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n3
      RINGFORT_NODE_LISTEN: 0.0.0.0:7403
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7403
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7503
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7483
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
