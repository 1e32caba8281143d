// Package redisnum parses and formats numbers as Redis 7.0 does. The state machine uses it, so its results
// are part of the log format.
package redisnum
