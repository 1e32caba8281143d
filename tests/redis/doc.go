// Package redis holds the tests of the Redis ports that need other people's software. It is a module
// of its own, so that nobody who uses Ringfort inherits the client libraries.
//
//   - differential compares Ringfort's replies with those of redis-server.
//   - clients runs unmodified clients and libraries through a shard split and a leader's death.
//   - drivers has the programs through which clients operates the JavaScript and Python libraries.
//   - tours runs the commands of the README and the tutorial, which include curl and redis-cli.
//   - apps runs job queues and other applications, and accounts for their jobs under faults.
//   - migration runs the manual's procedure for copying a live Redis.
//
// CI runs make test-redis-go. The targets redis-clients, redis-apps and redis-apps-faults run the rest.
package redis
