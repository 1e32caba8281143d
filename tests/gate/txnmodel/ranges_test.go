package txnmodel

import "testing"

var (
	xy = only(x) | only(y)

	scanXY  = call{kind: scan, span: xy}
	pagesXY = call{kind: scan, span: xy, laterPage: only(y)}
	viewXY  = call{kind: scan, span: xy, window: only(y)}
	emptyXY = call{span: xy, ifEmpty: true, then: branch{z: put(1)}, otherwise: branch{z: put(2)}}
	putX    = call{kind: write, then: branch{x: put(8)}}
	expireY = call{kind: expiry, then: branch{y: remove}}
)

// update scans x and y, and then puts a key.
func update(slot int) call {
	c := call{span: xy}
	c.then[slot] = put(1)
	return c
}

func holding(c call) call { c.holds = true; return c }

var rangeScenarios = map[string]scenario{
	"scan":         {starts: apart, calls: []call{scanXY, addXY}},
	"gap":          {starts: apart, budget: budget{gaps: 2}, calls: []call{scanXY, putX, next(putY)}},
	"split scan":   {starts: together, orderedOnly: !*full, budget: budget{splits: 1}, calls: []call{scanXY, update(y), putX}},
	"merged scan":  {starts: apart, orderedOnly: !*full, budget: budget{merges: 1}, calls: []call{scanXY, addXY}},
	"lagging scan": {starts: apart, lagging: true, calls: []call{scanXY, putX, next(putY)}},
	"come and go": {starts: apart, faultless: true, calls: []call{
		scanXY, addXY, next(call{then: branch{x: remove, y: remove}}), next(addXY),
	}},
	"one shard": {starts: together, lagging: true, calls: []call{
		scanXY, {span: only(y), then: branch{x: put(1)}}, putY,
	}},
	"pages":              {starts: apart, orderedOnly: !*full, budget: budget{gaps: 1}, calls: []call{pagesXY, addXY}},
	"pages of one shard": {starts: together, lagging: true, orderedOnly: !*full, budget: budget{splits: 1}, calls: []call{pagesXY, addXY}},
	"view":               {starts: apart, orderedOnly: !*full, budget: budget{gaps: 1}, calls: []call{viewXY, addXY}},
	"merged view":        {starts: apart, orderedOnly: !*full, budget: budget{merges: 1}, calls: []call{{kind: scan, span: xy, window: xy}, addXY}},
	"view and range":     {starts: together, orderedOnly: !*full, budget: budget{splits: 1}, calls: []call{viewXY, update(y), putX}},
	"expiring page":      {stored: values{y: 5}, starts: apart, calls: []call{pagesXY, putX, next(expireY)}},
	"range skew":         {starts: apart, calls: []call{update(x), update(y)}},
	"moving range skew": {starts: together, budget: budget{splits: 1, merges: 1}, calls: []call{
		{span: only(y), then: branch{x: put(1)}}, {span: only(x), ifEmpty: true, then: branch{y: put(1)}},
	}},
	"late lock": {starts: apart, calls: []call{
		{span: only(x), then: branch{y: put(1), z: put(1)}}, putX, next(call{kind: linearizableGet, then: branch{z: get}}),
	}},
	"range and GetAtomic": {starts: apart, calls: []call{{span: only(y), then: branch{x: put(1)}}, putY, getXY}},
	"Empty and a move": {stored: values{y: 5}, starts: apart, budget: budget{merges: 1, gaps: 1}, calls: []call{
		emptyXY, putX, next(expireY),
	}},
	"Empty and a removal": {stored: values{y: 5}, starts: apart, calls: []call{
		emptyXY, {span: only(z), then: branch{y: remove}},
	}},
	"expiring Empty": {stored: values{y: 5}, starts: apart, calls: []call{expireY, emptyXY, next(getY)}},
	"rivals":         {starts: apart, faultless: true, oneSucceeds: true, calls: []call{update(x), update(y)}},
	"check against prepare": {starts: apart, sharing: true, queued: true, orderedOnly: !*full, calls: []call{
		{span: only(x), compared: only(y), then: branch{z: put(1)}}, addXY,
	}},
	"backup":      {starts: apart, faultless: true, calls: []call{update(z), putY, cut}},
	"broken hold": {starts: apart, calls: []call{holding(update(z)), putX, next(putY)}},
	"held scan": {stored: values{y: 5}, starts: apart, faultless: true, oneSucceeds: true, calls: []call{
		holding(scanXY), addXY, putX, expireY,
	}},
	"two holds": {starts: apart, faultless: true, oneSucceeds: true, calls: []call{holding(update(x)), holding(update(y))}},
}

func TestRG3_RunsWithRangesAreStrictlySerializable(t *testing.T) {
	searchAll(t, rangeScenarios, []string{
		"passes on a lagging replica of", "is refused by the former owner of", "loses the history of", "stops waiting for",
		"asks for its next page", "begins its second check", "finds a later put of",
		"gives up after its check", "is granted its hold", "reads its next page from the kept views", "finds a change in its window",
	})
}

// The pause of commits cannot wait for a commit that its coordinator has lost track of. A backup can
// then have a put, but lack a transaction that is ordered before it.
func TestABackupCanLackATransactionWhoseCommitIsInDoubt(t *testing.T) {
	sc := rangeScenarios["backup"]
	sc.faultless = false
	r := search(sc, correct)
	if r.violation != notSerializable {
		t.Fatalf("found %q in %d states", r.violation, r.states)
	}
	t.Log(r.trace)
}

func TestRG1_MutantsOfRangesBreakAGuarantee(t *testing.T) {
	searchMutants(t, rangeScenarios, []mutantCase{
		{"a check ignores locks", rangeCheckIgnoresLocks, "range skew", notSerializable},
		{"a check counts its own locks", ownLocksCount, "rivals", starved},
		{"a check reads the history before the locks", historyPrecedesLocks, "scan", notSerializable},
		{"a lock is released before its change is appended", releasePrecedesAppend, "scan", notSerializable},
		{"a check does not read the history again after a wait", historyNotReadAgain, "scan", notSerializable},
		{"a check ignores a gap", gapIgnored, "gap", notSerializable},
		{"a check compares contents", contentsCompared, "come and go", notSerializable},
		{"a replica answers after a split", rangeCheckIgnoresMove, "split scan", notSerializable},
		{"a replica answers after a merge", rangeCheckIgnoresMove, "merged scan", notSerializable},
		{"a replica does not become current", replicaNotCurrent, "lagging scan", notSerializable},
		{"a check begins before the last view is open", checkPrecedesLastView, "scan", notSerializable},
		{"a scan of one shard needs no check", oneShardUnchecked, "one shard", notSerializable},
		{"the check of one shard does not wait for the view's version", viewNotAwaited, "one shard", notSerializable},
		{"a later page is checked against its own token", pageUsesOwnToken, "pages", notSerializable},
		{"the check of a later page waits only for the first token", pageAwaitsFirstToken, "pages of one shard", notSerializable},
		{"a page is read from a newer view without a check", lostViewUnnoticed, "pages", notSerializable},
		{"kept views serve keys that no check has covered", windowUnchecked, "view", notSerializable},
		{"a window ends before the noted locks", windowIgnoresLocks, "view and range", notSerializable},
		{"a window ends before the last view is open", windowPrecedesLastView, "view", notSerializable},
		{"a window ends after a merge", rangeCheckIgnoresMove, "merged view", notSerializable},
		{"a scan hides a key that is due", dueKeysHidden, "expiring page", notSerializable},
		{"Empty overlooks a key that is due", dueKeysHidden, "expiring Empty", notSerializable},
		{"a check begins before the last lock", checkPrecedesLastLock, "late lock", notSerializable},
		{"Empty needs no second check", emptyCheckedOnce, "Empty and a move", notSerializable},
		{"a locked key makes Empty false", lockedKeyCounts, "Empty and a removal", notSerializable},
		{"no transaction waits for a lock in its range", nobodyWaits, "rivals", starved},
		{"every transaction waits for a lock in its range", everybodyWaits, "rivals", leftBehind},
		{"a check waits without a bound", waitUnbounded, "check against prepare", leftBehind},
		{"a backup's pause excludes checks", pauseExcludesChecks, "backup", notSerializable},
		{"a hold replaces the check", holdReplacesCheck, "broken hold", notSerializable},
		{"a hold never expires", holdNeverExpires, "broken hold", neverAnswered},
		{"a hold is granted before earlier writes end", holdGrantedAtOnce, "held scan", starved},
		{"an expiration ignores holds", expiryIgnoresHolds, "held scan", starved},
		{"prepares wait for holds", preparesAwaitHolds, "held scan", leftBehind},
		{"a commit passes only its own hold", holderPassesOnlyItsHold, "two holds", starved},
	})
}
