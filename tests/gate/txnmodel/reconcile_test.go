package txnmodel

import "testing"

func begin(reads ...txRead) call { return call{kind: reconciling, reads: reads} }

// warm gives a transaction a client that has been used before.
func warm(c call) call {
	c.warm = true
	return c
}

// onSnapshots has checked x beforehand, and goes on to read y and z.
var onSnapshots = call{kind: reconciling, window: only(y) | only(z), reads: []txRead{
	scanOf(only(x)), {keys: only(y), kept: true}, {keys: only(z), kept: true},
}}

func getOf(keys slotSet) txRead  { return txRead{keys: keys} }
func scanOf(keys slotSet) txRead { return txRead{keys: keys, scans: true} }

var (
	getsXY  = begin(getOf(only(x)), getOf(only(y)))
	getsXYZ = begin(getOf(only(x)), getOf(only(y)), getOf(only(z)))

	oneShard = only(x)
	ones     = values{1, 1, 1}

	putZ    = call{kind: write, then: branch{z: put(32)}}
	removeZ = call{kind: write, then: branch{z: remove}}
	// putXAfterY is ordered before any put of y that it does not see, although it does not lock y.
	putXAfterY = call{span: only(y), then: branch{x: put(2)}}
)

var reconcileScenarios = map[string]scenario{
	"transfer":        {stored: ones, starts: apart, calls: []call{getsXY, addXY}},
	"creation":        {starts: apart, calls: []call{getsXY, addXY}},
	"moving transfer": {stored: ones, starts: together, orderedOnly: !*full, budget: budget{splits: 1, merges: 1}, calls: []call{getsXY, addXY}},
	"puts":            {stored: ones, starts: oneShard, calls: []call{getsXYZ, putX, next(putZ)}},
	"removal":         {stored: ones, starts: oneShard, budget: budget{gaps: 1}, calls: []call{getsXYZ, putX, next(removeZ)}},
	"late floor": {stored: ones, starts: only(x) | only(y), calls: []call{
		begin(getOf(only(y)), getOf(only(x)), getOf(only(z))), putX, next(putZ),
	}},
	"late lock": {stored: ones, starts: together, orderedOnly: !*full, calls: []call{getsXY, putXAfterY, putY}},
	"several keys": {stored: ones, starts: apart, calls: []call{
		begin(getOf(xy), getOf(only(z))), putX, next(putY), next(putZ),
	}},
	"keys together": {stored: ones, starts: together, orderedOnly: !*full, calls: []call{
		begin(txRead{keys: xy, together: true}), putXAfterY, putY,
	}},
	"settled get": {stored: ones, starts: together, orderedOnly: !*full, calls: []call{
		begin(txRead{keys: only(x), together: true}, getOf(only(y))), putXAfterY, putY,
	}},
	"range last": {stored: ones, starts: oneShard, calls: []call{
		begin(getOf(only(x)), getOf(only(y)), scanOf(only(z))), putX, next(removeZ),
	}},
	"range first": {stored: ones, starts: together, orderedOnly: !*full, calls: []call{
		begin(scanOf(only(x)), getOf(only(y))), putXAfterY, putY,
	}},
	"warm transfer":  {stored: ones, starts: apart, orderedOnly: !*full, calls: []call{warm(getsXY), addXY}},
	"warm late lock": {stored: ones, starts: together, orderedOnly: !*full, calls: []call{warm(getsXY), putXAfterY, putY}},
	"warm removal": {stored: ones, starts: oneShard, budget: budget{splits: 1, merges: 1}, calls: []call{
		warm(begin(getOf(only(x)), getOf(only(z)))), putX, next(removeZ),
	}},
	"warm keys": {stored: ones, starts: apart, calls: []call{
		warm(begin(getOf(xy), scanOf(only(z)))), putX, next(putY), next(putZ),
	}},
	"warm shards":         {stored: ones, starts: apart, calls: []call{warm(getsXY), putZ, putX, next(putY)}},
	"snapshots":           {stored: ones, starts: apart, calls: []call{onSnapshots, putY, next(putZ)}},
	"snapshots and locks": {stored: ones, starts: apart, orderedOnly: !*full, calls: []call{onSnapshots, addXY}},
	"nested read": {stored: ones, starts: together, calls: []call{
		begin(txRead{keys: xy, scans: true, later: only(y)}, getOf(only(z)), txRead{keys: only(y), scans: true, rest: true}),
		putY, next(putZ),
	}},
}

func TestRG9_EveryReconciledReadShowsOneState(t *testing.T) {
	searchAll(t, reconcileScenarios, []string{
		"moves its moment", "joins its moment after a check", "cannot join its moment", "has a consistent scan", "has a conflict",
		"has seen a version of", "ends the window of",
	})
}

func TestRG9_MutantsOfReconciliationBreakAGuarantee(t *testing.T) {
	searchMutants(t, reconcileScenarios, []mutantCase{
		{"the floor has the shard version of a lone get", floorIncludesLoneGet, "late lock", notSerializable},
		{"the floor has the versions of the validation", floorFollowsValidation, "late floor", notSerializable},
		{"a key joins although it is newer than the floor", newerKeyJoins, "puts", notSerializable},
		{"an absent key joins without a check", absentKeyJoinsUnchecked, "removal", notSerializable},
		{"a range joins without a check", rangeJoinsUnchecked, "range last", notSerializable},
		{"a move validates nothing", moveSkipsValidation, "transfer", notSerializable},
		{"a move forgets the absent keys", moveForgetsAbsentKeys, "creation", notSerializable},
		{"a move forgets the ranges", moveForgetsRanges, "range first", notSerializable},
		{"several keys are read only once", severalKeysUnsettled, "several keys", notSerializable},
		{"keys count as settled despite a lock", settledDespiteLock, "keys together", notSerializable},
		{"a get counts as settled despite a lock", settledDespiteLock, "settled get", notSerializable},
		{"a loop continues on its views after a move", loopIgnoresMove, "nested read", notSerializable},
		{"the client's versions count although it saw them during the call", knownVersionsKeepRising, "warm transfer", notSerializable},
		{"the version of one shard counts for all", knownVersionCoversAllShards, "warm shards", notSerializable},
		{"an absent key counts as older than the client's versions", absentKeyJoinsKnownVersions, "warm removal", notSerializable},
		{"a run on snapshots reads further keys unchecked", windowUnchecked, "snapshots", notSerializable},
		{"a get ignores locks", getIgnoresLocks, "transfer", notSerializable},
		{"a check ignores locks", rangeCheckIgnoresLocks, "range first", notSerializable},
	})
}
