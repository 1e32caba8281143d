package leasemodel

// mutant is one deviation from the protocol, or from its assumption about clocks.
type mutant uint8

const (
	correct mutant = iota
	claimIgnoresWrites
	registerAfterReading
	deadlineEndsWrite
	revokeAfterApply
	renewWithoutRound
	countFromReceipt
	cachedClock
	pendingReadsNotMarked
	breakEndsCallbacks
	expiredLeaseRenewed
	grantBeforePrefixApplied
	removalDuringGrace
	gateBeforeOpen
	splitWithoutRelease
	leaseDespiteTTL
	noGracePeriod
	noClockMargin
	removalDespiteLeases
	closedTableAdmitsWrites
	closedTableRemovesPrefix
	closedTableConfirms
	frozenClientClock
)
