package health

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Summary says in words what keeps the cluster from being healthy.
func (s *Report) Summary() string {
	var all []string
	for _, p := range s.Problems {
		all = append(all, p.What)
	}
	return strings.Join(all, "; ")
}

// Hints are what to do about the problems, each once.
func (s *Report) Hints() []string {
	var hints []string
	for _, p := range s.Problems {
		if p.Hint != "" && !slices.Contains(hints, p.Hint) {
			hints = append(hints, p.Hint)
		}
	}
	return hints
}

// shardList names a few shards and counts many, so that a message fits on a line.
func (s *Report) shardList(ids []uint64) string {
	switch {
	case len(ids) == 1:
		return "shard " + joinIDs(ids)
	case len(ids) <= 3:
		return "shards " + joinIDs(ids)
	}
	return fmt.Sprintf("%d of %d shards", len(ids), len(s.Shards))
}

func (s *Report) shardsHave(ids []uint64) string {
	if len(ids) == 1 {
		return s.shardList(ids) + " has"
	}
	return s.shardList(ids) + " have"
}

func joinIDs(ids []uint64) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.FormatUint(id, 10)
	}
	return strings.Join(words, ", ")
}

var oneLine = strings.NewReplacer("\n", "; ", "\t", " ").Replace
