package divergence

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/storage/logstore"
)

// logOf builds a log from words such as "2a": term 2, content a. The content "_" is a boundary,
// a digit is an empty entry tagged with that nonce, and "-" is a compacted entry.
func logOf(t *testing.T, words string) (*raft.InmemStore, []*raft.Log) {
	var entries []*raft.Log
	for i, word := range strings.Fields(words) {
		if word == "-" {
			continue
		}
		entry := &raft.Log{Index: uint64(i + 1), Term: uint64(word[0] - '0')}
		switch content := word[1]; {
		case content == '_':
			entry.Type = logstore.LogBoundary
		case content <= '9':
			entry.Type = raft.LogNoop
			Tag(entry, uint64(content))
		default:
			entry.Data = []byte{content}
		}
		entries = append(entries, entry)
	}
	log := raft.NewInmemStore()
	if err := log.StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	return log, entries
}

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		leader, follower string
		applied          uint64
		send             int    // how many of the leader's last entries the request has
		conflict         uint64 // 0 for none
	}{
		"the follower is behind":              {"1a 1b 2c", "1a", 1, 2, 0},
		"an uncommitted entry is replaced":    {"1a 3c", "1a 2b 2d", 1, 1, 0},
		"the follower has only a boundary":    {"1a 1b 2c", "- 1_", 2, 1, 0},
		"the leader has only a boundary":      {"- 1_ 2c", "1a 1b", 2, 1, 0},
		"the leader has compacted its log":    {"- - 2c 2d", "1a", 1, 1, 0},
		"an applied entry would be replaced":  {"1a 3c", "1a 2b", 2, 1, 2},
		"a boundary has another term":         {"1a 3c 3d", "- 2_", 2, 1, 2},
		"the leader lacks compacted entries":  {"1a 2c", "- - - 2x", 4, 1, 4},
		"a term had two leaders":              {"1a 2b 2c", "1a 2x", 2, 1, 2},
		"their entries are not applied yet":   {"1a 2b", "1a 2x", 1, 1, 2},
		"they wrote only their empty entries": {"1a 21 2c", "1a 22", 1, 1, 2},
	} {
		leader, entries := logOf(t, c.leader)
		follower, _ := logOf(t, c.follower)
		entries = entries[len(entries)-c.send:]
		err := Check(follower, c.applied, Probe(leader, entries[0].Index-1, c.applied), entries)
		var got uint64
		if fork, ok := errors.AsType[*Error](err); ok {
			got = fork.Index
		}
		if got != c.conflict {
			t.Errorf("%s: got %v, want a conflict at index %d", name, err, c.conflict)
		}
	}
}
