package state

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// fillInTurn lets three users try to fill a table, and returns how much each one got. The replica
// restarts after each attempt, and a second attempt must not get any more.
func fillInTurn(t *testing.T, rules Rules, l limits, attempts int, op func(user Owner, i int) Op) (got []int) {
	s := createdStore(t, fullRecord())
	for user := Owner(1); user <= 3; user++ {
		applied := 0
		for _, batch := range [][2]int{{0, attempts}, {attempts, attempts + 1}} {
			m, _, err := load(s, 0, l)
			if err != nil {
				t.Fatal(err)
			}
			e := Entry{ShardTime: 1000, Rules: rules}
			for i := batch[0]; i < batch[1]; i++ {
				e.Ops = append(e.Ops, op(user, i))
			}
			m.deadlines.complete = true // no key has a TTL, and a seek in this store takes linear time
			for _, result := range apply(t, m, s, e) {
				if result.Verdict == Applied {
					applied++
				}
			}
		}
		got = append(got, applied)
	}
	return got
}

func TestUL6_OneUserCannotFillASharedTable(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	const bound, plenty = 16, 1000
	fromNewClient := func(user Owner, i int) Op {
		return put("k", "v", RequestID{Client: ClientID{byte(i)}, Owner: user, Number: 1, NotAfter: 2000})
	}
	withDetail := func(user Owner, i int) Op {
		return Op{Kind: OpAdd, Key: fmt.Append(nil, user, i), Delta: 1, Request: fromNewClient(user, i).Request}
	}
	sample := newMachine(t, fullRecord(), defaultLimits)
	apply(t, sample, make(store), Entry{Ops: []Op{withDetail(1, 0)}})
	detail := bound * sample.Requests().Detail
	idempotent := func(user Owner, i int) Op {
		return put("k", "v", RequestID{Client: IdempotencyClient(0), Owner: user, Number: uint64(i + 1), NotAfter: 2000})
	}
	ephemeral := func(keyBytes int) func(Owner, int) Op {
		return func(user Owner, i int) Op {
			return ephemeralPut(fmt.Sprintf("%d%0*d", user, keyBytes-1, i), &KeyOwner{User: user})
		}
	}
	for name, tc := range map[string]struct {
		limits limits
		fit    int
		op     func(Owner, int) Op
	}{
		"results":          {limits{records: bound, recordsPerClient: plenty, clients: plenty}, bound, fromNewClient},
		"clients":          {limits{records: plenty, recordsPerClient: plenty, clients: bound}, bound, fromNewClient},
		"details":          {limits{records: plenty, recordsPerClient: plenty, clients: plenty, detail: detail}, bound, withDetail},
		"idempotency keys": {limits{records: plenty, recordsPerClient: bound, clients: plenty}, bound, idempotent},
		"ephemeral keys":   {defaultLimits, MaxEphemeralKeys, ephemeral(8)},
		"ephemeral bytes":  {defaultLimits, MaxEphemeralKeyBytes / MaxKeyBytes, ephemeral(MaxKeyBytes)},
	} {
		for rules, want := range map[Rules][]int{Rules4: {tc.fit, 0, 0}, Rules5: {tc.fit, tc.fit / 2, tc.fit / 4}} {
			if got := fillInTurn(t, rules, tc.limits, tc.fit+1, tc.op); !slices.Equal(got, want) {
				t.Errorf("%s, rules %d: the users got %v, want %v", name, rules, got, want)
			}
		}
	}
}

// wrongShares compares the shares that a machine has tracked with a recount, and returns "" if they agree.
func wrongShares(m *Machine) string {
	clients, requests := &m.requests.clients, make(map[Owner]requestShare)
	for id := range clients.first {
		for c := range clients.withID(id) {
			sum := requests[c.owner]
			requests[c.owner] = requestShare{sum.clients + 1, sum.records + c.answers.count, sum.detail + c.answers.detail}
		}
	}
	tracked := make(map[Owner]requestShare)
	for owner, share := range clients.shares {
		tracked[owner] = *share
	}
	keys := make(map[Owner]ephemeralShare)
	for r := range m.Registrations() {
		sum := keys[r.Owner.User]
		keys[r.Owner.User] = ephemeralShare{sum.keys + 1, sum.bytes + len(r.Key)}
	}
	if maps.Equal(tracked, requests) && maps.Equal(m.ephemeral.shares, keys) {
		return ""
	}
	return fmt.Sprintf("the shares are %v and %v, want %v and %v", tracked, m.ephemeral.shares, requests, keys)
}
