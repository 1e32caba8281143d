package access

import (
	"testing"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/lockqueue"
)

func TestAQueueHasThePermissionsOfItsLock(t *testing.T) {
	may := byDatabase{0: prefixes{"locks/"}}
	for lock, want := range map[string]bool{"locks/a": true, "locks/": true, "locks": false, "other": false} {
		from := lockqueue.Prefix(lock)
		end := database.PrefixEnd(from)
		if got := may[0].coverQueueKey([]byte(from + "entry")); got != want {
			t.Errorf("a key in the queue of %q: %t", lock, got)
		}
		for to, want := range map[string]bool{from + "entry": want, end: want, end + "x": false, "": false} {
			if _, lacks := may.uncovered(0, []byte(from), []byte(to)); lacks == want {
				t.Errorf("[%q, %q): refused is %t", from, to, lacks)
			}
		}
		if _, lacks := may.uncovered(1, []byte(from), []byte(end)); !lacks {
			t.Errorf("the queue of %q is open in another database", lock)
		}
	}
}
