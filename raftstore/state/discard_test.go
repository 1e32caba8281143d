package state

import "testing"

func TestV1_ADiscardPassesTheVersionsOfTheOtherHistory(t *testing.T) {
	for _, c := range []struct {
		name                   string
		shardTime, lastVersion uint64
		discards               []uint64
		want                   uint64
	}{
		{"versions follow the clock", 1000, 900, []uint64{5000}, 5001},
		{"versions are ahead of the clock", 1000, 9000, []uint64{5000}, 13001},
		{"the clock is behind", 1000, 900, []uint64{10}, 1001},
		{"a repetition does not count the time twice", 1000, 1000, []uint64{5000, 5000}, 5002},
	} {
		m := newMachine(t, testRecord(), defaultLimits)
		m.position.ShardTime, m.position.LastVersion = c.shardTime, c.lastVersion
		for _, now := range c.discards {
			index, term := m.Applied()
			if _, err := m.ApplyDiscard(newBatch(), index+1, term, Discard{ShardTime: now}.AppendTo(nil)); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.LastVersion(); got != c.want {
			t.Errorf("%s: the version is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAMalformedDiscardIsRefused(t *testing.T) {
	good := Discard{ShardTime: 5000}.AppendTo(nil)
	for _, data := range [][]byte{good[:1], good[:2], append(good, 0), Discard{ShardTime: MaxVersion}.AppendTo(nil)} {
		m := newMachine(t, testRecord(), defaultLimits)
		index, term := m.Applied()
		if _, err := m.ApplyDiscard(newBatch(), index+1, term, data); err == nil {
			t.Errorf("%x was applied", data)
		}
	}
}
