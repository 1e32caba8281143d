package backup_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
)

// Two leaders change the lease while a standby claims the role. Any of them may be delayed for any time.
func TestSB11_NoInterleavingPromisesTooShortALease(t *testing.T) {
	ctx, runs := t.Context(), 0
	for _, lengths := range [][3]time.Duration{{0, 10, 60}, {0, 10, 0}, {30, 10, 60}, {30, 10, 0}, {30, 10, 20}, {30, 60, 0}} {
		for _, promotes := range []bool{false, true} {
			e, changes := new(explorer), 0
			for more := true; more; more = e.advance() {
				l := &modelLocation{explorer: e, objects: make(map[string][]byte), pause: func() {}}
				stored := backup.Lease{Length: lengths[0], Revision: 1}
				slowest := stored // the copy of the node that learns last
				setup := *l
				setup.explorer = new(explorer)
				if _, err := (&backup.Arbiter{Location: &setup, Cluster: "old"}).Promise(ctx, backup.Decision{}, stored); err != nil {
					t.Fatal(err)
				}
				l.names = setup.names
				var waited backup.Lease
				check := func() {
					newest, _ := (&backup.Arbiter{Location: l, Cluster: "old"}).Load(ctx, uint64(len(l.names)))
					for _, promised := range []backup.Lease{newest.Lease, waited} {
						for _, obeyed := range []backup.Lease{stored, slowest} {
							if promised.Length != 0 && (obeyed.Length == 0 || obeyed.Length > promised.Length) {
								t.Fatalf("%v: %v is promised, but a node obeys %v, with %s", lengths, promised, obeyed, l.objects)
							}
						}
					}
				}
				change := func(length time.Duration) contender {
					return func(a *backup.Arbiter, _ string) bool {
						defer check()
						l.pause()
						next := backup.Lease{Length: length, Revision: stored.Revision + 1}
						return nil == a.ChangeLease(ctx, next, func() error {
							check()
							l.pause()
							if stored.Revision != next.Revision-1 {
								return errors.New("overtaken")
							}
							stored = next
							check()
							l.pause()
							if length != 0 && slowest.Revision < next.Revision {
								slowest = next
							}
							return nil
						})
					}
				}
				promote := func(a *backup.Arbiter, self string) bool {
					s, _ := a.Read(ctx)
					won, err := a.Claim(ctx, s.Decision, backup.Decision{Primary: self}, true)
					if err != nil || won.Lease.Revision == 0 {
						t.Fatalf("the claim has the lease %v: %v", won.Lease, err)
					}
					waited = won.Lease
					check()
					return false
				}
				contenders := []contender{change(lengths[2]), change(lengths[1])}
				if promotes {
					contenders[1] = promote
				}
				changes += len(l.race(contenders))
				runs++
			}
			if changes == 0 {
				t.Errorf("%v: no change can succeed", lengths)
			}
		}
	}
	t.Logf("%d interleavings", runs)
}
