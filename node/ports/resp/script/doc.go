// Package script runs the Lua scripts of EVAL as Redis 7.0 does, within limits. It knows nothing
// about storage: redis.call is a function that the caller supplies.
//
// The parser, the compiler and the virtual machine are those of gopher-lua, which has no limits of
// its own. Four mechanisms supply them:
//
//   - Every run has a meter (meter.go), which counts instructions and allocated bytes, and watches
//     the clock. Memory is never credited back, so the count does not depend on the garbage collector.
//   - Before a script is compiled, every construct that allocates is rewritten into a call of a
//     metered Go function (rewrite.go, operators.go).
//   - None of gopher-lua's libraries is opened. The functions that a script can call are written here
//     (lib_*.go), and charge the meter for what they do.
//   - Runs are admitted to lanes (lanes.go). Only a few at a time may use more than a small allowance,
//     which keeps runaway scripts out of the way of ordinary ones. A run leaves its lane while it waits
//     for a shard (waiting.go), and its memory counts toward the limit for all clients. Users take
//     turns in each lane (turns.go).
//
// Machines are reused. No state passes from one run to the next, because every table that outlives a
// run is read-only.
package script
