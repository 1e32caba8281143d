package events

import "cmp"

// moveReasons are the reasons of PlacementStep in words.
var moveReasons = map[string]string{
	"finish": "finish an interrupted move", "missing": "the shard has too few replicas", "lost": "the replica is no longer running",
	"leave": "its node is draining or dead", "spread": "two replicas share a zone", "even": "its node has more replicas than others, or is in another copyset",
	"requested": "a command or a merge needs it",
	"no_quorum": "the shard has no quorum: see kvctl shard recover", "no_replicas": "the shard has no running replica: see kvctl shard recreate",
}

// MoveReason explains why a replica moves. A reason of a newer node is returned as it is.
func MoveReason(reason string) string { return cmp.Or(moveReasons[reason], reason) }
