package state

import "testing"

func TestRS3_OnlyLiveIdempotencyKeysAreProlonged(t *testing.T) {
	const now, whole = 1000, 1000 + idempotencyMicros
	for _, tc := range []struct {
		client         ClientID
		notAfter, want uint64
	}{
		{IdempotencyClient(0), now - 1, now - 1},
		{IdempotencyClient(0), now, whole},
		{IdempotencyClient(1), whole - 1, whole},
		{IdempotencyClient(1), whole + 1, whole + 1},
		{ClientID{1}, now, now},
	} {
		e := Entry{ShardTime: now, Ops: []Op{put("k", "v", RequestID{Client: tc.client, Number: 1, NotAfter: tc.notAfter})}}
		if e.ProlongIdempotency(); e.Ops[0].Request.NotAfter != tc.want {
			t.Errorf("client %q until %d: got %d, want %d", tc.client, tc.notAfter, e.Ops[0].Request.NotAfter, tc.want)
		}
	}
}
