package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The follower has the entries 2 and 3 of term 1, and has acknowledged both to the leader of that term.
func TestS6_AnAnnouncementCommitsNoOtherEntry(t *testing.T) {
	for name, c := range map[string]struct {
		index, term uint64
		mode        SendMode
		want        []string
	}{
		"the tail is not committed":        {index: 2, term: 1, want: []string{"2/1 good"}},
		"another leader replaced the tail": {index: 3, term: 2},
		"the follower lacks the entry":     {index: 4, term: 1},
		"the leader is muted":              {index: 2, term: 1, mode: SendNone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := pair(t, nil)
				defer l.close()
				applied := staleFollower(t, b, []raft.ServerID{b.self, a.self, "n3/r103"}, func(r *raft.AppendEntriesRequest) error {
					r.Term, r.PrevLogEntry, r.LeaderCommitIndex = 1, 3, 0
					err := a.AppendEntries(b.self, b.LocalAddr(), r, new(raft.AppendEntriesResponse))
					a.SetSendMode(c.mode)
					a.NoteCommitted(c.index, c.term)
					return err
				})
				if !slices.Equal(applied, c.want) {
					t.Errorf("applied %q, want %q", applied, c.want)
				}
			})
		})
	}
}

// Safety must not rest on the leader's record of a follower, which may have come back with another disk.
func TestS6_ADivergentFollowerRejectsAnAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c traffic
		c.reset()
		l, a, b := pair(t, c.over)
		defer l.close()
		applied := staleFollower(t, b, []raft.ServerID{b.self, a.self, "n3/r103"}, func(*raft.AppendEntriesRequest) error {
			f, err := a.follower(b.self, 2)
			f.appendAnswered(2, true, 3, 0)
			a.NoteCommitted(3, 2)
			return err
		})
		synctest.Wait()
		if len(applied) > 0 || c.appends != 1 {
			t.Errorf("applied %q after %d appends, want nothing after one", applied, c.appends)
		}
	})
}

func TestOnlyTheLastCommitOfABurstIsAnnouncedAndOnlyToReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c traffic
		l, a, b := pair(t, c.over)
		defer l.close()
		go answerAll(b)
		last := uint64(1)
		wantAfterBurst := func(want int) {
			t.Helper()
			const entries = 50
			c.reset()
			for range entries {
				r := &raft.AppendEntriesRequest{
					Term: 1, PrevLogEntry: last, PrevLogTerm: 1, LeaderCommitIndex: last, Entries: []*raft.Log{{Index: last + 1, Term: 1}},
				}
				if err := a.AppendEntries(b.self, b.LocalAddr(), r, new(raft.AppendEntriesResponse)); err != nil {
					t.Fatal(err)
				}
				last++
				a.NoteCommitted(last, 1)
				time.Sleep(announceDelay / 2)
			}
			time.Sleep(announceFor)
			synctest.Wait()
			if got := c.appends - entries; got != want {
				t.Errorf("%d announcements, want %d", got, want)
			}
		}
		wantAfterBurst(1) // a new leader does not know yet who reads
		wantAfterBurst(0)
		a.net.noteReader("n3", testGroup, 0)
		wantAfterBurst(0)
		a.net.noteReader(l.nodes[1].id, testGroup, 0)
		time.Sleep(announceDelay) // for the announcement of the previous burst
		wantAfterBurst(1)
	})
}

func TestASlowFollowerIsToldWhenItHasTheEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		go func() { _ = probe(a, b) }()
		slow := <-b.Consumer()
		a.NoteCommitted(1, 1)
		time.Sleep(10 * announceDelay)
		early := len(b.Consumer())
		answer(slow)
		time.Sleep(time.Microsecond)
		if all := len(b.Consumer()); early != 0 || all != 1 {
			t.Errorf("%d announcements before the answer and %d in all, want 0 and 1", early, all)
		}
	})
}
