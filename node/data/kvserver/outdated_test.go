package kvserver

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestTX13_OnlyAReplacedVersionIsOutdated(t *testing.T) {
	const shardVersion = 10
	for name, row := range map[string]struct {
		compared uint64
		now      replica.Value
		want     bool
	}{
		"unchanged":        {5, replica.Value{Found: true, Version: 5}, false},
		"overwritten":      {5, replica.Value{Found: true, Version: 6}, true},
		"deleted":          {5, replica.Value{}, true},
		"not applied yet":  {11, replica.Value{Found: true, Version: 6}, false},
		"in another shard": {5, replica.Value{WrongShard: true}, false},
		"still absent":     {0, replica.Value{}, false},
		"created":          {0, replica.Value{Found: true, Version: 6}, true},
		"perhaps expired":  {0, replica.Value{Found: true, Version: 6, Expires: 7}, false},
	} {
		if got := isReplaced(row.compared, &row.now, shardVersion); got != row.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestTX14_ALateRefusalAsksForNoRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for left, wantRetry := range map[time.Duration]bool{time.Second: true, 100 * time.Millisecond: false} {
			b := &writeBatch{parked: new(parkedWrites)}
			b.arrived, b.write.Deadline = time.Now().Add(-time.Second), time.Now().Add(left)
			refusal, _ := errors.AsType[*kverr.Error](b.withoutLateRetry(kverr.New(kverr.Overloaded, "locked")))
			if retries := refusal.RetryAfter < left; retries != wantRetry {
				t.Errorf("with %v left, the pause is %v", left, refusal.RetryAfter)
			}
		}
	})
}
