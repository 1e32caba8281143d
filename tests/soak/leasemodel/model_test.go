package leasemodel

import (
	"strings"
	"testing"
)

// scenario bounds a search. One search with every event would be far too large.
type scenario struct {
	name     string
	streams  []stream
	noPrefix bool // at the start
	budget   budget
	reaches  []string // besides a committed write and a hit of its value
}

var (
	oneStream = []stream{{client: 0, leader: 0}}

	renewals = scenario{
		name: "renewals", streams: oneStream, budget: budget{gets: 2, renewals: 1, writes: 1},
		reaches: []string{"extends its lease", "receives the acknowledgement"},
	}
	twoWrites = scenario{
		name: "two writes", streams: oneStream, budget: budget{gets: 2, writes: 2},
		reaches: []string{"receives the acknowledgement"},
	}
	endings = scenario{
		name: "endings", streams: oneStream, budget: budget{gets: 2, writes: 1, endings: 1},
		reaches: []string{"releases the lease", "acknowledges the end of the lease", "drops the returned lease"},
	}
	twoClients = scenario{
		name: "two clients", streams: []stream{{client: 0}, {client: 1}}, budget: budget{gets: 2, writes: 1},
		reaches: []string{hitBoth},
	}
	reconnection = scenario{
		name: "reconnection", streams: []stream{{client: 0}, {client: 0}}, budget: budget{gets: 2, writes: 1, breaks: 1},
		reaches: []string{"loses its stream"},
	}
	failover = scenario{
		name: "failover", streams: oneStream, budget: budget{gets: 1, renewals: 2, writes: 1, failovers: 1},
		reaches: []string{hitDeposed, "extends its lease"},
	}
	twoLeaders = scenario{
		name: "two clients and two leaders", streams: []stream{{client: 0, leader: 0}, {client: 1, leader: 1}},
		budget:  budget{gets: 2, writes: 1, failovers: 1},
		reaches: []string{hitDeposed, hitSuccessor, hitBoth},
	}
	prefixes = scenario{
		name: "prefixes", streams: oneStream, noPrefix: true, budget: budget{gets: 1, writes: 1, prefixChanges: 3, failovers: 1},
		reaches: []string{hitDeposed, "commits the removal of the prefix"},
	}
	splitAndTTL = scenario{
		name: "split and TTL", streams: oneStream, budget: budget{gets: 1, writes: 1, prefixChanges: 2, splits: 1, ttl: true},
		reaches: []string{"another shard commits a write", "commits a sweep"},
	}
)

func (sc scenario) search(mu mutant) result {
	start := state{committed: shard{prefix: !sc.noPrefix}, left: sc.budget}
	start.leaders[0].open(start.committed)
	m := model{mutant: mu, streams: uint8(copy(start.streams[:], sc.streams))}
	return m.search(start)
}

func TestHitsReturnTheLatestCommittedValue(t *testing.T) {
	for _, sc := range []scenario{renewals, twoWrites, endings, twoClients, reconnection, failover, twoLeaders, prefixes, splitAndTTL} {
		t.Run(sc.name, func(t *testing.T) {
			r := sc.search(correct)
			if r.trace != nil {
				t.Fatalf("a hit is stale:\n%s", strings.Join(r.trace, "\n"))
			}
			for _, event := range append([]string{"commits a write", hitWritten}, sc.reaches...) {
				if !r.seen[event] {
					t.Errorf("the search never reached %q", event)
				}
			}
			t.Logf("%d states", r.states)
		})
	}
}

func TestMutantsServeStaleHits(t *testing.T) {
	for _, row := range []struct {
		name     string
		mutant   mutant
		scenario scenario
	}{
		{"a claim ignores writes in flight", claimIgnoresWrites, renewals},
		{"the callback is registered after the read", registerAfterReading, renewals},
		{"a write stops counting as in flight at its deadline", deadlineEndsWrite, renewals},
		{"keys are revoked after the write is applied", revokeAfterApply, renewals},
		{"a renewal needs no round", renewWithoutRound, failover},
		{"a lease counts from the receipt of the answer", countFromReceipt, renewals},
		{"hits use a cached clock", cachedClock, renewals},
		{"a revocation does not mark pending reads", pendingReadsNotMarked, renewals},
		{"a broken stream ends its callbacks", breakEndsCallbacks, reconnection},
		{"an expired lease is renewed", expiredLeaseRenewed, renewals},
		{"grants begin before the prefix is applied", grantBeforePrefixApplied, prefixes},
		{"a prefix is removed during the grace period", removalDuringGrace, prefixes},
		{"writes pass the gate before the table is open", gateBeforeOpen, failover},
		{"a split does not release the prefix", splitWithoutRelease, splitAndTTL},
		{"a key with a TTL is leased", leaseDespiteTTL, splitAndTTL},
		{"a new leader has no grace period", noGracePeriod, failover},
		{"leaders hold a lease no longer than clients", noClockMargin, renewals},
		{"a prefix is removed despite its leases", removalDespiteLeases, prefixes},
		{"a closed table admits writes", closedTableAdmitsWrites, failover},
		{"a closed table removes a prefix", closedTableRemovesPrefix, prefixes},
		{"a closed table confirms a renewal", closedTableConfirms, failover},
		{"the client's clock is frozen", frozenClientClock, renewals},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := row.scenario.search(row.mutant)
			if r.trace == nil {
				t.Fatalf("no stale hit in %d states", r.states)
			}
			t.Logf("the shortest trace:\n%s", strings.Join(r.trace, "\n"))
		})
	}
}
