// Package migration runs the commands of docs/redis/migrate.md against a Redis server that is being written.
// It needs redis-shake 4.2.0 on the PATH, which no package manager offers, so it is not part of the gate.
package migration
