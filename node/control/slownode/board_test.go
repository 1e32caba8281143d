package slownode

import (
	"testing"
	"time"
)

func TestSL3_ABoardKeepsTheNewestMarkUntilItExpires(t *testing.T) {
	var b Board
	now, mark := time.Unix(0, 0), Mark{Node: "a", Cause: Disk}
	b.Offer(mark.Proto(2), now)
	b.Offer(mark.Proto(3), now.Add(pass))
	b.Offer(Mark{}.Proto(1), now.Add(pass))
	b.Offer(nil, now.Add(pass))
	if b.Expire(now.Add(heldFor)); b.Cause("a") != Disk || b.Cause("b") != "" {
		t.Errorf("the board holds %v", b.Held())
	}
	if b.Expire(now.Add(heldFor + pass)); b.Held() != nil {
		t.Errorf("the board still holds %v", b.Held())
	}
}
