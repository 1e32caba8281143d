// Package command implements the Redis commands on strings, without any I/O.
//
// A command is compiled into a [Plan]. Most plans are operations of the data API and a function that
// turns their answers into the reply. The others read and modify a [View], which is a private copy of
// some keys whose changes become one conditional transaction. A View also runs plans of the first kind,
// so each command is written once, whether it is sent alone, in MULTI or by a script.
//
// Replies, including the order in which arguments are checked, are those of Redis 7.0. docs/redis/guide.md
// lists the differences.
package command
