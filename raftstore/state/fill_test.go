package state

import "testing"

func TestRequestFillFollowsTheNearestBound(t *testing.T) {
	const expires = 2000
	for name, tc := range map[string]struct {
		client func(i byte) ClientID
		want   int
	}{
		"results":          {func(byte) ClientID { return ClientID{1} }, 10},
		"clients":          {func(i byte) ClientID { return ClientID{1, i} }, 25},
		"idempotency keys": {func(byte) ClientID { return IdempotencyClient(1) }, 50},
	} {
		l := defaultLimits
		l.records, l.clients, l.recordsPerClient = 100, 40, 20
		m, e := newMachine(t, fullRecord(), l), Entry{ShardTime: 1000}
		for i := range byte(10) {
			e.Ops = append(e.Ops, put("k", "v", RequestID{Client: tc.client(i), Number: uint64(i + 1), NotAfter: expires}))
		}
		apply(t, m, make(store), e)
		fill := m.RequestFill()
		if fill.Percent != tc.want {
			t.Errorf("%s: %d%%, want %d%%", name, fill.Percent, tc.want)
		}
		if soon, later := fill.Overdue(expires+1), fill.Overdue(expires+2*overdueMicros); soon || !later {
			t.Errorf("%s: overdue just after they expired: %t, and long after: %t", name, soon, later)
		}
	}
}
