package txnmodel

import (
	"flag"
	"testing"
)

var full = flag.Bool("txnmodel.full", false, "mix all protocols in the largest scenarios too")

var (
	apart    = only(x) | only(y) | only(z)
	together = only(x) | only(z) // x and y share a shard

	addXY  = call{then: branch{x: add(1), y: add(2)}}
	addXYZ = call{then: branch{x: add(1), y: add(2), z: add(4)}}
	getX   = call{kind: linearizableGet, then: branch{x: get}}
	getY   = call{kind: linearizableGet, then: branch{y: get}}
	getXY  = call{kind: getAtomic, then: branch{x: get, y: get}}
	putY   = call{kind: write, then: branch{y: put(16)}}
	fenced = call{compared: only(y), then: branch{x: add(1)}}
	cut    = call{kind: backup, then: branch{get, get, get}}
)

func retried(c call) call { c.retried = true; return c }
func next(c call) call    { c.follows = true; return c }

// counting is addXY, provided that nobody has added to one of its keys.
func counting(slot int, o onOutdated) call {
	return call{compared: only(slot), then: addXY.then, onOutdated: o}
}

var scenarios = map[string]scenario{
	"write skew": {starts: apart, calls: []call{
		{compared: only(x), then: branch{y: put(1)}},
		{compared: only(y), then: branch{x: put(2)}},
	}},
	"two homes": {starts: together, budget: budget{splits: 1, merges: 1}, calls: []call{
		addXYZ,
		{compared: only(y), then: branch{z: add(8)}, otherwise: branch{y: add(16)}},
	}},
	"read only": {starts: apart, budget: budget{merges: 1}, calls: []call{
		addXY, {then: branch{x: get, y: get}},
	}},
	"retry and rival": {starts: apart, calls: []call{
		retried(addXY),
		{compared: only(y), then: branch{x: add(4)}, otherwise: branch{y: add(8)}},
	}, orderedOnly: !*full},
	"retry and session": {starts: apart, budget: budget{splits: 1, merges: 1, duplicates: 1}, calls: []call{
		retried(addXY), next(call{kind: sessionGet, then: branch{y: get}}),
	}},
	"single keys": {starts: apart, budget: budget{duplicates: 1}, calls: []call{
		addXY, putY, getX, next(getY),
	}},
	"expiry": {stored: values{y: 5}, starts: apart, calls: []call{
		addXY, {kind: expiry, then: branch{y: remove}},
	}},
	"three slots": {starts: together, budget: budget{splits: 1, merges: 1}, calls: []call{
		retried(addXYZ), putY,
	}, orderedOnly: !*full},
	"moving reads": {starts: apart, budget: budget{splits: 1, merges: 2}, calls: []call{
		addXY, getX, next(getY),
	}},
	"GetAtomic": {stored: values{y: 1}, starts: apart, calls: []call{
		{then: branch{x: put(2), y: put(2)}},
		next(call{then: branch{x: remove, y: put(3)}}),
		getXY,
	}},
	"moving GetAtomic": {starts: apart, budget: budget{splits: 1, merges: 1}, calls: []call{
		addXY, putY, getXY,
	}},
	"split home": {starts: together, budget: budget{splits: 1}, calls: []call{
		retried(addXYZ), next(call{kind: sessionGet, then: branch{y: get}}),
	}},
	"retried read": {starts: apart, calls: []call{
		retried(call{then: branch{x: get, y: get}}), putY,
	}},
	"backups": {starts: together, budget: budget{splits: 1, merges: 1}, calls: []call{
		addXYZ, cut, next(cut),
	}},
	"shared write skew": {starts: apart, sharing: true, queued: true, calls: []call{
		fenced, {compared: only(x), equals: values{x: 1}, otherwise: branch{y: put(2)}},
	}},
	"shared home": {starts: apart, sharing: true, budget: budget{duplicates: 1}, calls: []call{
		retried(call{compared: only(x), then: branch{y: add(1)}}),
	}},
	"shared expiry": {stored: values{x: 5}, starts: apart, sharing: true, calls: []call{
		{compared: only(x), equals: values{x: 5}, then: branch{y: add(1)}}, {kind: expiry, then: branch{x: remove}}, next(cut),
	}},
	"sharers and an eviction": {starts: apart, sharing: true, queued: true, calls: []call{
		fenced, {compared: only(y), then: branch{z: add(1)}}, {kind: expiry, then: branch{y: put(1)}},
	}},
	"moving queue": {starts: apart, sharing: true, queued: true, budget: budget{splits: 1, merges: 1}, calls: []call{
		fenced, addXY,
	}},
	"outdated home": {starts: apart, calls: []call{retried(counting(x, refuses))}},
	"outdated participant": {starts: apart, orderedOnly: true, calls: []call{
		retried(counting(y, refuses)), {kind: write, then: branch{y: add(4)}},
	}},
	"outdated waiters": {starts: apart, sharing: true, queued: true, budget: budget{merges: 1}, calls: []call{
		counting(y, refuses), {compared: only(y), then: branch{y: add(4), z: add(4)}, onOutdated: recordsFailure},
	}},
	"silent home":        {starts: apart, silent: only(x), calls: []call{addXYZ}},
	"silent participant": {starts: apart, silent: only(y), calls: []call{addXY, addXYZ}},
}

func TestEveryRunIsStrictlySerializableAndLeavesNoLock(t *testing.T) {
	searchAll(t, scenarios, []string{
		"prepares, leaving a duplicate,", "has a late prepare applied to", "has its commit applied late", "dies after its commit",
		"is aborted", "is released from", "is forgotten", "splits before", "merges before", "is sent to another shard for",
		"prepares early", "falls back at", "decides", "has its decision applied late", "completes", "completes without writes",
		"queues for", "begins and then sends all its prepares", "is outdated at", "records its failure",
	})
}

// searchAll demands that no scenario has a violation, and that each of the steps is taken in some.
func searchAll(t *testing.T, scenarios map[string]scenario, steps []string) {
	taken := make(map[string]bool)
	for name, sc := range scenarios {
		r := search(sc, correct)
		t.Logf("%s: %d states", name, r.states)
		if r.violation != none {
			t.Errorf("%s: %s:\n%s", name, r.violation, r.trace)
		} else if !r.answered && sc.silent == 0 {
			t.Errorf("%s: no run answers every call", name)
		}
		for step := range r.steps {
			taken[step] = true
		}
	}
	for _, step := range steps {
		if !taken[step] {
			t.Errorf("no search took the step %q", step)
		}
	}
}

type mutantCase struct {
	name     string
	mutant   mutant
	scenario string
	want     violation
}

func TestMutantsBreakAGuarantee(t *testing.T) {
	searchMutants(t, scenarios, []mutantCase{
		{"compared keys are not locked", comparedKeysNotLocked, "write skew", notSerializable},
		{"absent keys are not locked", absentKeysNotLocked, "write skew", notSerializable},
		{"a put ignores locks", putIgnoresLocks, "single keys", notSerializable},
		{"a get ignores locks", getIgnoresLocks, "single keys", notSerializable},
		{"an intent is dropped after a timeout or a stale read", intentDroppedByTimeout, "two homes", notSerializable},
		{"a commit needs no pending record", commitWithoutRecord, "two homes", notSerializable},
		{"a record is deleted before its slots are resolved", recordDeletedEarly, "two homes", notSerializable},
		{"a resolve ignores the arc", resolveIgnoresArc, "three slots", notSerializable},
		{"a snapshot does not rebuild the lock table", locksNotRebuilt, "single keys", notSerializable},
		{"a refusal by a lock is recorded", lockedRecorded, "single keys", neverAnswered},
		{"a sweep ignores locks", sweepIgnoresLocks, "expiry", notSerializable},
		{"a cut ignores committed records", cutIgnoresRecords, "backups", notSerializable},
		{"a resolve ignores the prepare version", prepareVersionIgnored, "single keys", notSerializable},
		{"a retry is answered before all slots are resolved", retryAnsweredEarly, "retry and session", notSerializable},
		{"GetAtomic ignores the shard version of an absent key", absenceNotVersioned, "GetAtomic", notSerializable},
		{"a backup completes intents instead of waiting", cutCompletesIntents, "backups", notSerializable},
		{"a commit does not record the request", commitNotRecorded, "retry and session", answersDiffer},
		{"a commit is repeated after an unknown outcome", commitRepeated, "expiry", notSerializable},
		{"an abort deletes a committed record", abortAfterCommit, "two homes", notSerializable},
		{"a transaction without writes skips the commit", readOnlySkipsCommit, "read only", notSerializable},
		{"a read trusts the check of a shard that did not own the key", checkIgnoresArc, "moving reads", notSerializable},
		{"a split ends the wait of a read", splitEndsWait, "moving reads", notSerializable},
		{"participants never inquire", noInquiry, "expiry", leftBehind},
		{"parallel prepares wait for locks", parallelWaits, "two homes", leftBehind},
		{"a fallback keeps the attempt's id", fallbackKeepsID, "two homes", notSerializable},
		{"a begin ignores the fence", beginNotFenced, "expiry", notSerializable},
		{"a decision ignores the fence", decideNotFenced, "expiry", notSerializable},
		{"a decision ignores locks", decideIgnoresLocks, "two homes", notSerializable},
		{"locks are released while the decision is unknown", unknownDecisionReleased, "expiry", notSerializable},
		{"a completion does not record the request", completeNotRecorded, "retry and session", notSerializable},
		{"an attempt without writes answers after it has lost its locks", completeWithoutLock, "retried read", answersDiffer},
		{"the home slot is completed before the others", homeCompletedFirst, "split home", notSerializable},
		{"a key that the else branch writes is shared", elseWritesShared, "shared write skew", notSerializable},
		{"a key with a shared lock expires", sharedKeyExpires, "shared expiry", notSerializable},
		{"a retry shares the locks of a delegated attempt", delegatedLocksShared, "shared home", notSerializable},
		{"two attempts that share their home slot both commit", commitIgnoresRetries, "shared home", notSerializable},
		{"sharers overtake a waiting write", sharersOvertake, "sharers and an eviction", overtaken},
		{"an eviction does not queue", expiryDoesNotQueue, "sharers and an eviction", overtaken},
		{"an attempt queues in a shard where it has locks", holderQueues, "moving queue", leftBehind},
		{"a waiter stays although a split has separated its keys", queueOutlastsSplit, "moving queue", leftBehind},
		{"the second shard decides", secondShardDecides, "silent participant", leftBehind},
		{"prepares do not wait for the begin", preparesPrecedeBegin, "silent home", leftBehind},
		{"a retry is refused as outdated while an attempt is in doubt", refusedInDoubt, "outdated home", notSerializable},
		{"an outdated retry fails without asking the request table", failureIgnoresRetries, "outdated home", notSerializable},
		{"the answer precedes a resolve that writes", answeredBeforeWrites, "retry and session", notSerializable},
	})
}

func searchMutants(t *testing.T, scenarios map[string]scenario, rows []mutantCase) {
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			r := search(scenarios[row.scenario], row.mutant)
			if r.violation != row.want {
				t.Fatalf("found %q in %d states, want %q\n%s", r.violation, r.states, row.want, r.trace)
			}
			t.Logf("%s after %d states:\n%s", r.violation, r.states, r.trace)
		})
	}
}
