package locks

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

func TestTX10_RenewalsAreBounded(t *testing.T) {
	inLine(t, func(l *line) {
		isReserved := func(key string) bool { return l.MustQueue([]state.Op{writeOf(key)}) }
		l.getTurn(reserving(writeOf("aB"), 7, MaxReservation)).End(failed)
		began := time.Now()
		go func() { l.getTurn(writeOf("B")).End(nil) }()
		for ; isReserved("B"); time.Sleep(700 * time.Millisecond) {
			if l.Renew(7); isReserved("A") {
				l.t.Fatal("a key that is only read was renewed")
			}
		}
		if lasted := time.Since(began); lasted < MaxRenewed || lasted > MaxRenewed+MaxReservation+time.Second {
			l.t.Errorf("the reservation lasted for %v", lasted)
		}
		began = time.Now()
		l.getTurn(reserving(writeOf("B"), 8, time.Second)).End(nil)
		if waited := time.Since(began); waited == 0 || waited > MaxReservation {
			l.t.Errorf("the next reservation waited for %v", waited)
		}
	})
}
