package kvserver

import (
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// A write that is cut short at the default deadline is proposed again, and waits behind its own entry.
func TestBatchOfAPortGetsItsWholeDeadline(t *testing.T) {
	now := time.Now()
	in := requestBatch{arrived: now, latest: now.Add(2 * DefaultTimeLeft), ordered: true}
	if got := in.deadline(&kvv1.Operation{}); !got.Equal(in.latest) {
		t.Errorf("the operation has %v, want %v", got.Sub(now), in.latest.Sub(now))
	}
}
