package storage

import (
	"testing"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
)

func TestL2_BootChecksWhatACrashLeft(t *testing.T) {
	sound := logstore.Info{Exists: true, Boundary: 10, FirstIndex: 10, LastIndex: 20}
	cases := []struct {
		name    string
		applied uint64
		log     logstore.Info
		created bool
		refused bool
	}{
		{"just created, without a log", InitialIndex, logstore.Info{}, true, false},
		{"just made by a split, without a log", 14, logstore.Info{}, true, false},
		{"state older than the log", 15, sound, false, false},
		{"state level with the log", 20, sound, false, false},
		{"state ahead of the log", 21, sound, false, true},
		{"used state without a log", 15, logstore.Info{}, false, true},
		{"log that begins after the state", 15, logstore.Info{Exists: true, Boundary: 16, FirstIndex: 16, LastIndex: 20}, false, true},
	}
	for _, c := range cases {
		created, err := checkBoot(2, state.AppliedState{Index: c.applied}, 14, c.log)
		if created != c.created || (err != nil) != c.refused {
			t.Errorf("%s: created %t, error %v; want %t, refused %t", c.name, created, err, c.created, c.refused)
		}
	}
}
