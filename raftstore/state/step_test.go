package state

import (
	"math"
	"testing"
)

func TestOpSizeBoundsACommit(t *testing.T) {
	for _, size := range []int{0, 100, maxDetail/2 - 40, maxDetail} {
		value := Value{Version: MaxVersion, Expires: MaxVersion, Data: make([]byte, size)}
		answer := Result{Verdict: Applied, Detail: &Detail{Found: true, KeyVersion: MaxVersion, Number: math.MinInt64, Part: MaxTxnOps}}
		for range 40 {
			commit := Op{Kind: OpStep, Step: &Step{Kind: StepCommit, Answer: answer}}
			if got, bound := len(EncodeStep(&commit)), EntryOverhead+OpSize(&commit); got > bound {
				t.Fatalf("%d leaves with values of %d bytes: %d bytes exceed the bound of %d", len(answer.Detail.Leaves), size, got, bound)
			}
			answer.Detail.Leaves = append(answer.Detail.Leaves, Leaf{Found: true, Number: math.MinInt64, Value: value, Previous: &value})
		}
	}
}
