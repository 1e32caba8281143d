package traffic

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// transactions is an endless batch of transactions that compare and write some keys each.
type transactions struct {
	width  int
	looked *int
}

func (transactions) Key(i int) []byte { return fmt.Append(nil, i, "/0") }

func (b transactions) Txn(i int) *state.Txn {
	*b.looked++
	txn := new(state.Txn)
	for k := range b.width {
		key := fmt.Append(nil, i, "/", k)
		txn.Compares = append(txn.Compares, state.Compare{Key: key})
		txn.Then = append(txn.Then, state.Op{Kind: state.OpPut, Key: key})
	}
	return txn
}

func TestSampledRequestsHaveTheirSlotsAndRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		var looked int
		for range window + 2 {
			for from := 0; from < 10_000; from += 100 {
				n.Served(2, false, numbered(func(i int) string { return fmt.Sprint(i) }), from, from+60)
				n.Served(2, true, transactions{2, &looked}, from, from+30)
				n.Served(2, true, transactions{100, &looked}, from, from+10)
			}
			sleep(time.Second)
		}
		requests := n.Requests().GetRequests()
		var reads, pairs, wide float64
		for _, r := range requests {
			switch slots := len(r.GetSlots()); {
			case !r.GetWrite() && slots == 1:
				reads += r.GetPerSecond()
			case r.GetWrite() && slots == 2:
				pairs += r.GetPerSecond()
			case r.GetWrite() && slots > 2 && slots <= keysPerRequest:
				wide += r.GetPerSecond()
			default:
				t.Errorf("a request is %v", r)
			}
		}
		if math.Abs(reads-6000) > 700 || math.Abs(pairs-3000) > 600 || math.Abs(wide-1000) > 400 {
			t.Errorf("the sample has %.0f reads, %.0f small and %.0f large transactions per second", reads, pairs, wide)
		}
		if len(requests) != window*requestsPerPeriod || looked > (window+2)*2*requestsPerPeriod {
			t.Errorf("%d requests were kept, and the keys of %d transactions were read", len(requests), looked)
		}
		sleep((window + 1) * time.Second)
		if left := n.Requests().GetRequests(); len(left) > 0 {
			t.Errorf("%d requests remain after the load", len(left))
		}
	})
}
