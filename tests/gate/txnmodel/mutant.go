package txnmodel

// mutant is one deviation from the protocol.
type mutant uint8

const (
	correct mutant = iota
	comparedKeysNotLocked
	absentKeysNotLocked
	putIgnoresLocks
	getIgnoresLocks
	intentDroppedByTimeout
	commitWithoutRecord
	recordDeletedEarly
	resolveIgnoresArc
	locksNotRebuilt
	lockedRecorded
	sweepIgnoresLocks
	cutIgnoresRecords
	prepareVersionIgnored
	retryAnsweredEarly
	absenceNotVersioned
	cutCompletesIntents
	commitNotRecorded
	commitRepeated
	abortAfterCommit
	readOnlySkipsCommit
	checkIgnoresArc
	splitEndsWait
	noInquiry
	parallelWaits
	fallbackKeepsID
	beginNotFenced
	decideNotFenced
	decideIgnoresLocks
	unknownDecisionReleased
	completeNotRecorded
	completeWithoutLock
	homeCompletedFirst
	elseWritesShared
	sharedKeyExpires
	delegatedLocksShared
	commitIgnoresRetries
	sharersOvertake
	expiryDoesNotQueue
	holderQueues
	queueOutlastsSplit
	secondShardDecides
	preparesPrecedeBegin
	refusedInDoubt
	failureIgnoresRetries
	answeredBeforeWrites

	// Ranges and holds.
	rangeCheckIgnoresLocks
	ownLocksCount
	historyPrecedesLocks
	releasePrecedesAppend
	historyNotReadAgain
	gapIgnored
	contentsCompared
	rangeCheckIgnoresMove
	replicaNotCurrent
	checkPrecedesLastView
	oneShardUnchecked
	viewNotAwaited
	pageUsesOwnToken
	pageAwaitsFirstToken
	dueKeysHidden
	checkPrecedesLastLock
	emptyCheckedOnce
	lockedKeyCounts
	nobodyWaits
	everybodyWaits
	waitUnbounded
	pauseExcludesChecks
	holdReplacesCheck
	holdNeverExpires
	holdGrantedAtOnce
	expiryIgnoresHolds
	preparesAwaitHolds
	holderPassesOnlyItsHold

	// Kept snapshots.
	lostViewUnnoticed
	windowUnchecked
	windowIgnoresLocks
	windowPrecedesLastView

	// Reconciling transactions.
	floorIncludesLoneGet
	floorFollowsValidation
	newerKeyJoins
	absentKeyJoinsUnchecked
	rangeJoinsUnchecked
	moveSkipsValidation
	moveForgetsAbsentKeys
	moveForgetsRanges
	severalKeysUnsettled
	settledDespiteLock
	loopIgnoresMove
	knownVersionsKeepRising
	knownVersionCoversAllShards
	absentKeyJoinsKnownVersions
)
