# Three nodes on one machine, for development; see docs/operate/install.md. They have no TLS and no
# authentication, so keep their ports on 127.0.0.1. Load the image that make dist builds, and run:
#
#   docker compose up -d
#   curl --retry 30 --retry-all-errors -X PUT -d world http://127.0.0.1:7601/v1/kv/hello
#   redis-cli -p 7701 GET hello
#   etcdctl --endpoints 127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203 put hello world
#
# The web console is at http://127.0.0.1:7601/ui/. The ports of n2 end in 2, and those of n3 in 3.

name: ringfort

x-image: &image
  image: ringfort:0.10.0
  pull_policy: never # The image is in no registry.

x-member: &member
  <<: *image
  network_mode: service:network
  depends_on: # With restart, docker compose restart starts the network before the nodes.
    network: {condition: service_started, restart: true}
  restart: on-failure

x-node: &node
  <<: *member
  command: ["--insecure", "--join=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"]
  healthcheck: {test: [CMD, /bin/kvctl, node, ready, --local], interval: 5s, start_period: 1m}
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
      - 127.0.0.1:7401-7403:7401-7403 # gRPC
      - 127.0.0.1:7601-7603:7601-7603 # HTTP and the web console
      - 127.0.0.1:7701-7703:7701-7703 # Redis
      - 127.0.0.1:7801-7803:7801-7803 # Redis Cluster
      - 127.0.0.1:7901-7903:7901-7903 # Redis Sentinel
      - 127.0.0.1:7201-7203:7201-7203 # etcd
      # An application that shares this network must publish its ports here too.

  # This forms the cluster unless it exists, and then stays for docker compose exec admin kvctl.
  # A container that exits would make docker compose up --wait fail. With several shards, a program
  # meets their borders while it is being written.
  admin:
    <<: *member
    entrypoint: [/bin/pause, /bin/kvctl, cluster, init, --wait, --shards=6]
    environment:
      HOME: /tmp
      RINGFORT_ENDPOINTS: 127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
    healthcheck: {test: [NONE]}
    tmpfs: [/data]

  n1:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n1
      RINGFORT_NODE_LISTEN: 0.0.0.0:7401
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7401
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7501
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7481
      RINGFORT_NODE_HTTP_LISTEN: 0.0.0.0:7601
      RINGFORT_NODE_ADVERTISE_HTTP: 127.0.0.1:7601
      RINGFORT_NODE_REDIS_LISTEN: 0.0.0.0:7701
      RINGFORT_NODE_ADVERTISE_REDIS: 127.0.0.1:7701
      RINGFORT_NODE_REDIS_CLUSTER_LISTEN: 0.0.0.0:7801
      RINGFORT_NODE_REDIS_SENTINEL_LISTEN: 0.0.0.0:7901
      RINGFORT_NODE_ETCD_LISTEN: 0.0.0.0:7201
      RINGFORT_NODE_ADVERTISE_ETCD: 127.0.0.1:7201
    volumes: ["n1:/data"]

  n2:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n2
      RINGFORT_NODE_LISTEN: 0.0.0.0:7402
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7402
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7502
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7482
      RINGFORT_NODE_HTTP_LISTEN: 0.0.0.0:7602
      RINGFORT_NODE_ADVERTISE_HTTP: 127.0.0.1:7602
      RINGFORT_NODE_REDIS_LISTEN: 0.0.0.0:7702
      RINGFORT_NODE_ADVERTISE_REDIS: 127.0.0.1:7702
      RINGFORT_NODE_REDIS_CLUSTER_LISTEN: 0.0.0.0:7802
      RINGFORT_NODE_REDIS_SENTINEL_LISTEN: 0.0.0.0:7902
      RINGFORT_NODE_ETCD_LISTEN: 0.0.0.0:7202
      RINGFORT_NODE_ADVERTISE_ETCD: 127.0.0.1:7202
    volumes: ["n2:/data"]

  n3:
    <<: *node
    environment:
      RINGFORT_NODE_NAME: n3
      RINGFORT_NODE_LISTEN: 0.0.0.0:7403
      RINGFORT_NODE_ADVERTISE: 127.0.0.1:7403
      RINGFORT_NODE_GOSSIP_LISTEN: 127.0.0.1:7503
      RINGFORT_NODE_ADMIN_LISTEN: 127.0.0.1:7483
      RINGFORT_NODE_HTTP_LISTEN: 0.0.0.0:7603
      RINGFORT_NODE_ADVERTISE_HTTP: 127.0.0.1:7603
      RINGFORT_NODE_REDIS_LISTEN: 0.0.0.0:7703
      RINGFORT_NODE_ADVERTISE_REDIS: 127.0.0.1:7703
      RINGFORT_NODE_REDIS_CLUSTER_LISTEN: 0.0.0.0:7803
      RINGFORT_NODE_REDIS_SENTINEL_LISTEN: 0.0.0.0:7903
      RINGFORT_NODE_ETCD_LISTEN: 0.0.0.0:7203
      RINGFORT_NODE_ADVERTISE_ETCD: 127.0.0.1:7203
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
