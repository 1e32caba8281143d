// Package fairshare is the rule by which shards share bounded room (memory, places in a
// queue), so that a shard that does not answer leaves room for the others (P8).
//
// A shard may use as much as it leaves free. So one that never answers gets at most half
// of the room, the next one half of what is left, and there is always some for shards
// that answer. Each place keeps its own account and decides what happens at the quota:
// wait, refuse, or stop reading.
package fairshare

// Fits reports whether a shard that uses own may use more, where all shards together use
// used of limit. Callers let a shard that uses nothing have one operation of any size.
func Fits[N int | int64](own, used, more, limit N) bool { return own+more <= limit-used-more }
