package transport

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// No test can prove the order in which Raft answers, so every new version has to be read.
func TestTheOrderOfAnswersWasCheckedForThisRaft(t *testing.T) {
	const checked = "github.com/hashicorp/raft v1.7.3\n"
	modules, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(modules), checked) {
		t.Error("check that this version of Raft answers as Group.returnAnswers requires, and then update this test")
	}
}

type failureGuard struct {
	unguarded
	failed chan error
}

func (g failureGuard) Fail(err error) { g.failed <- err }

func TestAnAnswerOfAnotherTypeStopsTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		guard := failureGuard{failed: make(chan error, 1)}
		b.guard = guard
		go func() {
			rpc := <-b.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			answerAll(b)
		}()
		for i := range 2 {
			if vote(a, b) == nil {
				t.Errorf("answer %d was passed on, although the order is in doubt", i)
			}
		}
		if len(guard.failed) == 0 {
			t.Error("the failure was not reported")
		}
	})
}
