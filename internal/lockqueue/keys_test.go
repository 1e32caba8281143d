package lockqueue

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestAQueueHasTheSlotOfItsLock(t *testing.T) {
	for _, lock := range []string{"a", "locks/a", "{a}b", "{}a", "a}b:", "{", "\x00\xff", Prefix("a")} {
		key := []byte(Prefix(lock) + "entry")
		if got, ok := LockOf(key); !ok || string(got) != lock || shardmap.SlotOf(key) != shardmap.SlotOf(got) {
			t.Errorf("%q belongs to %q, %t", key, got, ok)
		}
	}
}

func TestTheFormatIsFixed(t *testing.T) {
	if got := Prefix("{7}a"); got != "~lock-queue/{7}4:{7}a/" {
		t.Error(got)
	}
	for _, rest := range []string{"", "{7}", "{7}1:7", "{8}1:7/", "{7}01:7/", "{7}-1:7/", "{7}0:/", "{7}9:7/"} {
		if lock, ok := LockOf([]byte(Root + rest)); ok {
			t.Errorf("%q belongs to %q", Root+rest, lock)
		}
	}
}
