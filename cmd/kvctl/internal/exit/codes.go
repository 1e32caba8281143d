package exit

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/kverr"
)

// The exit codes. Scripts rely on them: append only.
const (
	OK              = 0
	Other           = 1
	Usage           = 2
	NotFound        = 3
	Conflict        = 4
	Unavailable     = 5
	Timeout         = 6
	OutcomeUnknown  = 7
	Unauthenticated = 8
	Unhealthy       = 9
	Differ          = 10
	Unverified      = 11
	NoSpace         = 12
	Condition       = 13
	Compacted       = 14
	Partial         = 15
	Lost            = 16
	CannotExecute   = 126
	NoCommand       = 127
	Interrupted     = 130
)

// Help is the text of kvctl help exit-codes.
const Help = `Exit codes of kvctl:

    0  success
    1  any other error
    2  usage: an unknown command or flag, an invalid argument or invalid input; a key, value or
       transaction is too large, or a transaction reads too much data
    3  not found: the key, cluster or node does not exist
    4  conflict: the object already exists or is in the wrong state; for add, the value is not
       a 64-bit integer or the sum would overflow; for a consistent scan, the keys have changed
    5  unavailable: no node or leader could serve the request, or the cluster is overloaded
    6  timeout: no response arrived in time and no node reported a cause; a write that times
       out after it was sent exits with 7 instead
    7  outcome unknown: the write may or may not have been applied
    8  unauthenticated or denied: the nodes did not accept the certificate or token, or the user
       lacks the required permission
    9  unhealthy: the cluster is unhealthy or does not serve all keys, --verify-only found
       differences, or a backup is damaged
   10  replicas differ: cluster verify found a shard whose replicas are not equal
   11  not verified: cluster verify found no difference but could not compare all replicas
   12  no space: the disk is full on the key's leader or on a majority of its replicas, or a
       quota is exceeded; reads still work, and the message says whether deletes do
   13  condition failed: --if-absent, --if-present or --if-version was not met and nothing was
       changed; for txn, a comparison failed and the "else" branch was applied; for lock, the
       lock was still held after --wait
   14  compacted: the changes that a watch, a consistent scan or the comparison "unchanged"
       needs are no longer retained; for a read with --snapshot, the snapshot is gone
   15  partial: export or scan with --partial wrote everything except the listed slots, or
       debug bundle everything except the listed files
   16  lost: the key of register was replaced by another writer, or has vanished under --no-restore;
       for lock, the lock was lost
  126  the command of lock cannot be executed
  127  the command of lock was not found
  130  interrupted; an interrupted watch, register or logs -f exits with 0 instead

Exit codes 2, 3, 4, 5, 6, 8 and 12 guarantee that a write was not applied, and so does 13 for put
and del. After exit code 7, the write may still be applied later, even if a read does not show it
yet. Writing the same value again is safe, but an add or txn may be applied twice, and a condition
may be evaluated against the command's own first write. An interrupted command reports whether the
outcome of a write is unknown.

kvctl lock also passes on the exit code of its command, to which these meanings do not apply.`

// Code returns the exit code for the result of a command. It goes by the kind of the error (KC2).
func Code(ctx context.Context, err error) int {
	var chosen *Error
	switch {
	case err == nil:
		return OK
	case errors.Is(err, lock.ErrLost): // matters more than an interrupt
		return Lost
	case errors.Is(context.Cause(ctx), ErrInterrupted) || errors.Is(err, ErrInterrupted):
		return Interrupted
	case errors.As(err, &chosen):
		return chosen.Code
	case errors.Is(err, client.ErrInDoubt):
		return OutcomeUnknown
	}
	if code, found := codeByKind(err); found {
		return code
	}
	if _, refused := errors.AsType[*local.FlagsError](err); refused {
		return Usage
	}
	if _, notReady := errors.AsType[*local.NotReadyError](err); notReady {
		return Unhealthy
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return Timeout
	}
	return Other
}

// codeTable is tried from top to bottom: an error may be of several kinds, such
// as a timeout whose last cause was a missing leader.
var codeTable = []struct {
	code    int
	targets []error
}{
	{OutcomeUnknown, []error{kverr.OutcomeUnknown}},
	{Usage, []error{client.ErrInvalid, kverr.Invalid, kverr.CrossSlot, kverr.TooLarge, kverr.TxnTooLarge}},
	{NotFound, []error{client.ErrNotFound, local.ErrNoCluster, local.ErrUnknownNode}},
	{Conflict, []error{kverr.Conflict, client.ErrChanged, local.ErrNotRunning}},
	{Conflict, []error{client.ErrNotANumber, client.ErrOverflow, client.ErrWrongType, kverr.NotANumber, kverr.Overflow, kverr.WrongType}},
	{Condition, []error{client.ErrConditionFailed, kverr.CondFailed}},
	{Compacted, []error{client.ErrCompacted, client.ErrSnapshotGone, kverr.Compacted}},
	{Unauthenticated, []error{client.ErrUnauthenticated, kverr.Unauthenticated, client.ErrDenied, kverr.Denied}},
	{Unavailable, []error{client.ErrUnavailable, client.ErrOverloaded, client.ErrNotInitialized}},
	{NoSpace, []error{client.ErrNoSpace, kverr.NoSpace}},
	{Unavailable, []error{kverr.Unavailable, kverr.Overloaded, kverr.NotLeader, kverr.WrongShard}},
	{Unavailable, []error{kverr.NotInitialized, kverr.Closed}},
	{Timeout, []error{client.ErrTimeout, kverr.Deadline}},
}

func codeByKind(err error) (code int, found bool) {
	// The client has weighed what happened; its causes would tell a part of it.
	if told := (*client.Error)(nil); errors.As(err, &told) {
		if told.Kind == client.ErrTimeout && noService(told.Err) {
			return Unavailable, true
		}
		err = finalKind(told)
	}
	for _, row := range codeTable {
		for _, target := range row.targets {
			if errors.Is(err, target) {
				return row.code, true
			}
		}
	}
	return 0, false
}

// noService reports whether a call that ran out of time did so because nobody
// could serve it, rather than because its answer was slow.
func noService(lastCause error) bool {
	switch kverr.KindOf(wire.ErrorFromStatus(lastCause, wire.Unsent)) {
	case kverr.Unavailable, kverr.NotLeader, kverr.WrongShard, kverr.Overloaded, kverr.NotInitialized, kverr.Closed:
		return true
	}
	return false
}
