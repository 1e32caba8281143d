// Package differential sends the same random commands to Ringfort's plain Redis port and to
// redis-server 7.0, and compares the replies byte for byte.
//
// A run consists of rounds. In each round, several sessions work at once, each with its own
// connections, keys and scripts, so their replies do not depend on how they interleave. The
// sessions are spread over the nodes and over RESP2 and RESP3, and send their commands singly and in
// pipelines. After each round, a session that has the servers to itself compares all keys, values and
// deadlines and tries the commands that affect every key.
//
// The commands cover all types in three databases, with edge values, wrong arguments, type clashes,
// TTLs, transactions, scripts and collections of up to 300 elements. Each command of Redis that
// Ringfort lacks must get UNSUPPORTED or be listed in the manual.
//
// The seed alone determines the commands. A failure prints it, with the recent history of the keys
// involved:
//
//	go test ./differential -redis.seed 7 -redis.commands 100000
//
// Every tolerated difference is a named rule in rules_test.go or collectionrules_test.go, which
// docs/redis/guide.md or docs/redis/compatibility.md must mention.
//
// A run also fails if it never saw some command succeed in each protocol, both singly and in
// a pipeline, or if Ringfort has a command on keys that the generator does not know.
//
// The test does not wait for keys to expire, and it does not cover the cluster port, which the
// clients package does.
package differential
