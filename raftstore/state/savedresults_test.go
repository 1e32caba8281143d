package state

import "testing"

func savedAdd(client byte, number, version uint64) savedResult {
	res := Result{Verdict: Applied, Detail: &Detail{Number: int64(number)}}
	return savedResult{client: ClientID{client}, owner: 7, notAfter: 5000, number: number, version: version, detail: res.keep()}
}

func encodeSaved(results ...savedResult) []byte {
	var b []byte
	for _, r := range results {
		b = r.appendTo(b)
	}
	return ReplayOfResults(b)
}

func TestSB14_AdoptedResultsSurviveARestart(t *testing.T) {
	m, s := newStandby(t)
	closing := savedResult{client: ClientID{1}, owner: 7, notAfter: 5000, number: 2}
	ahead := savedAdd(3, 1, 9000) // from a primary whose clock is far ahead
	ahead.notAfter = 2 * maxRequestAheadMicros
	// Two shards have used the same versions, and both have the first result from before their split.
	first := encodeSaved(savedAdd(1, 1, 900), savedAdd(1, 2, 901))
	second := encodeSaved(ahead, savedAdd(2, 1, 901), savedAdd(2, 2, 901), savedAdd(1, 1, 900), closing)
	results := apply(t, m, s, Entry{Rules: NewestRules, ShardTime: 1000, Ops: []Op{ReplayOp(first), ReplayOp(second)}})
	if results[0].Verdict != Applied || results[1].Verdict != Busy {
		t.Fatalf("got %+v", results)
	}
	for _, replay := range [][]byte{second, first} {
		if res := applyEncodedReplay(t, m, s, replay); res.Verdict != Applied {
			t.Fatalf("got %+v", res)
		}
	}
	m, _, err := Load(s, 0)
	if err != nil {
		t.Fatal(err)
	}
	switchSite(t, m, s, SiteSwitch{Mode: Serving, Epoch: 3})
	for _, test := range []struct {
		client  byte
		number  uint64
		verdict Verdict
		version uint64
	}{{1, 1, StaleDuplicate, 0}, {1, 2, Applied, 901}, {2, 2, Applied, 901}, {3, 1, Applied, 9000}, {2, 3, Applied, 9001}} {
		request := RequestID{Client: ClientID{test.client}, Owner: 7, Number: test.number, LowestOpen: 1, NotAfter: 5000}
		op := Op{Kind: OpAdd, Key: []byte("n"), Delta: 1, Request: request}
		if res := apply(t, m, s, Entry{Rules: NewestRules, ShardTime: 1000, Ops: []Op{op}})[0]; res.Verdict != test.verdict || res.Version != test.version {
			t.Errorf("%+v: got %+v", test, res)
		}
	}
	if res := applyEncodedReplay(t, m, s, first); res.Verdict != CondFailed {
		t.Errorf("a primary has answered %+v", res)
	}
}

func TestSB14_AdoptedResultsAreCheckedAndBounded(t *testing.T) {
	m, s := newStandby(t)
	whole := encodeSaved(savedAdd(1, 1, 900))
	for length := len(emptyReplay) + 1; length < len(whole); length++ {
		if res := applyEncodedReplay(t, m, s, whole[:length]); res.Verdict != Faulted {
			t.Errorf("%d of %d bytes: got %+v", length, len(whole), res)
		}
	}
	m.requests.limits.records = 1
	number := uint64(1)
	for number < 100 && applyEncodedReplay(t, m, s, encodeSaved(savedAdd(1, number, 900))).Verdict != TableFull {
		number++
	}
	if got := m.Requests().Records; got != (2 * mostRoom).Times(1) {
		t.Errorf("the table has taken %d results", got)
	}
}
