package fairshare

import "testing"

// However many shards never answer, one that has nothing yet finds room.
func TestShardsThatNeverAnswerLeaveRoom(t *testing.T) {
	const limit = 1 << 20
	used := 0
	for stuck := 1; stuck <= 12; stuck++ {
		own := 0
		for Fits(own, used, 1, limit) {
			own++
			used++
		}
		if want := limit >> stuck; own < want-1 || own > want+1 {
			t.Errorf("stuck shard %d uses %d, want %d", stuck, own, want)
		}
	}
	if !Fits(0, used, 1, limit) {
		t.Errorf("12 shards use %d of %d, and another one gets nothing", used, limit)
	}
}
