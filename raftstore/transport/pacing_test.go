package transport

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

func TestABacklogOfLargeEntriesIsLoadedOnlyOnce(t *testing.T) {
	for name, tc := range map[string]struct{ commit, rejected, want uint64 }{
		"all are committed":  {commit: 20, want: 8},
		"some are committed": {commit: 3, want: 3},
		"none is committed":  {want: 1},
		"one is rejected":    {commit: 20, rejected: 5, want: 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, a, b := pair(t, nil)
			defer l.close()
			args := &raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: tc.commit}
			for i := range uint64(8) {
				args.Entries = append(args.Entries, &raft.Log{Index: i + 1, Term: 1, Data: make([]byte, appendBytes)})
			}
			sent := make(chan error, 1)
			go func() { sent <- a.send(b, args) }()
			for synctest.Wait(); len(sent) == 0; synctest.Wait() {
				rpc := <-b.Consumer()
				index := rpc.Command.(*raft.AppendEntriesRequest).Entries[0].Index
				rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: index != tc.rejected}, nil)
			}
			if err := <-sent; err != nil || uint64(len(args.Entries)) != tc.want {
				t.Errorf("%s: Raft counts %d entries as stored (%v); want %d", name, len(args.Entries), err, tc.want)
			}
		})
	}
}

// A snapshot could otherwise delete the slots of a split that the follower has acknowledged.
func TestF5_TheCommitOfASplitIsNeverDeferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		b.net.OnAppend(func(uint64, int, uint64, bool) (uint64, bool) { return 2, true })
		f, err := a.follower(b.self, 1)
		if err != nil {
			t.Fatal(err)
		}
		snapshot := &outgoing{g: a, follower: f, target: b.LocalAddr(), request: &raft.InstallSnapshotRequest{Term: 1},
			offer: &peerv1.SnapshotOffer{SplitIndex: 7, SplitTerm: 1}}
		for want, send := range map[uint64]func() error{
			2: func() error { return a.send(b, entriesUpTo(1, 7, 7)) },
			7: snapshot.commitSplit,
		} {
			sent := make(chan error, 1)
			go func() { sent <- send() }()
			rpc := <-b.Consumer()
			answer(rpc)
			if got, err := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex, <-sent; got != want || err != nil {
				t.Errorf("Raft learned the commit index %d (%v); want %d", got, err, want)
			}
		}
	})
}

func TestHeartbeatsAreAnsweredWhileRaftLoadsABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		sent := make(chan error, 1)
		go func() {
			sent <- a.send(b, &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 900, PrevLogTerm: 1, LeaderCommitIndex: 900})
		}()
		loading := <-b.Consumer()
		for range 10 {
			if err := a.send(b, &raft.AppendEntriesRequest{Term: 1}); err != nil {
				t.Fatalf("a heartbeat: %v", err)
			}
		}
		answer(loading)
		if err := <-sent; err != nil {
			t.Errorf("the append: %v", err)
		}
	})
}
