package health

import (
	"testing"
	"time"
)

func TestAReplicaThatIsBeingIndexedIsShownButIsNoProblem(t *testing.T) {
	r := level()
	before := Diagnose(r, time.Time{})
	r.Shards[0].Replicas[2].Indexing = true
	after := Diagnose(r, time.Time{})
	if before.Indexing() != "" || after.Indexing() != "on n3 for shard 2" {
		t.Errorf("the status says %q, and then %q", before.Indexing(), after.Indexing())
	}
	if len(after.Problems)+len(after.Warnings) != len(before.Problems)+len(before.Warnings) {
		t.Errorf("indexing is reported as a problem: %v %v", after.Problems, after.Warnings)
	}
}
