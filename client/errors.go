package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// These are the kinds of error, for use with [errors.Is]. Every call of a [Client] that
// fails returns an [*Error] of one of these kinds. An error can match ErrInDoubt,
// ErrConflict, ErrChanged or ErrNotPrimary in addition to another kind.
var (
	// ErrNotFound means that the key does not exist.
	ErrNotFound = errors.New("key not found")
	// ErrInvalid means that the request can never succeed unless it is changed.
	ErrInvalid = errors.New("invalid request")
	// ErrTooLarge means that a key, value or transaction exceeds its size limit, or that a
	// transaction read more than 8 MiB of values. Nothing was changed. It also matches
	// ErrInvalid.
	ErrTooLarge error = invalidKind("too large")
	// ErrCrossSlot means that the keys of a transaction are not all in one slot, and that
	// the CrossSlot option is missing. It also matches ErrInvalid.
	ErrCrossSlot error = invalidKind("keys in different slots")
	// ErrBadToken means that a Token is malformed, belongs to another cluster, or lacks
	// information that the call needs. It also matches ErrInvalid.
	ErrBadToken error = invalidKind("bad token")
	// ErrReusedID means that a different write has already used the ID that was passed to
	// WithRequestID. If an earlier call with that ID had an unknown outcome, it stays unknown.
	// That write may have been applied, so a retry under a new ID could apply it twice.
	// It also matches ErrInvalid.
	ErrReusedID error = invalidKind("request ID reused")
	// ErrConditionFailed means that the condition of a write did not hold. Nothing was
	// changed. Error.Exists and Error.Version describe the key's actual state.
	ErrConditionFailed = errors.New("condition failed")
	// ErrConflict means that other writers have changed keys that a transaction read. Nothing
	// was changed. It is the Error.Kind of a Transaction that cannot continue. Update and View
	// run their function again instead, so they match it only with ErrTimeout or ErrCanceled.
	ErrConflict = errors.New("conflicts with other writers")
	// ErrNotANumber means that Add found a value that is not a decimal 64-bit integer.
	ErrNotANumber = errors.New("not a number")
	// ErrOverflow means that the result of Add would not fit in an int64.
	ErrOverflow = errors.New("number overflow")
	// ErrWrongType means that the call needs the value of a key that holds a Collection.
	// Nothing was changed.
	ErrWrongType = errors.New("wrong type")
	// ErrCompacted means that a watch needs changes that no replica retains any longer, or that the
	// change history cannot show whether a range is unchanged.
	ErrCompacted = errors.New("change history compacted")
	// ErrChanged means that a consistent scan cannot continue, because the rest of its range has
	// changed and its snapshot is lost. What it has returned is from one moment, but incomplete. If
	// Error.Kind is ErrUnavailable, the node with the snapshot has been silent for seconds, and a
	// retry of the same page may still succeed.
	ErrChanged = errors.New("range changed")
	// ErrSnapshotGone means that a node no longer has its part of a Snapshot, and that the keys have
	// changed since, or that the Snapshot was closed. A retry cannot succeed; open a new one.
	ErrSnapshotGone = errors.New("snapshot gone")
	// ErrTxDone means that a Transaction was used after its Commit or Rollback.
	ErrTxDone = errors.New("already committed or rolled back")
	// ErrKeyLost means that a Registration has ended because its key no longer belongs to
	// this client.
	ErrKeyLost = errors.New("ephemeral key lost")
	// ErrUnavailable means that no replica could serve the key, that no node is reachable
	// (see WithUnreachableTimeout), or that the cluster is too old for this client.
	ErrUnavailable = errors.New("unavailable")
	// ErrOverloaded means that a bounded queue on the server remained full.
	ErrOverloaded = errors.New("overloaded")
	// ErrNoSpace means that the disk of the shard's leader is full. Reads and some deletes
	// still succeed. Puts are accepted again after space has been freed.
	ErrNoSpace = errors.New("no space left on the leader's disk")
	// ErrQuotaExceeded means that the write would add data under a prefix whose storage quota is
	// used up. The error names the quota. Reads and deletes still succeed, and writes are
	// accepted again some seconds after enough has been deleted. It also matches ErrNoSpace.
	ErrQuotaExceeded error = noSpaceKind("quota exceeded")
	// ErrInDoubt means that the write may or may not have been applied.
	ErrInDoubt = errors.New("outcome unknown")
	// ErrTimeout means that the call timed out. The error also matches
	// context.DeadlineExceeded.
	ErrTimeout = errors.New("timed out")
	// ErrCanceled means that the call's context was canceled. The error also matches
	// context.Canceled.
	ErrCanceled = errors.New("canceled")
	// ErrExpired means that the write's request ID has expired.
	ErrExpired = errors.New("request expired")
	// ErrClosed means that the client, or a Registration, was closed.
	ErrClosed = errors.New("client closed")
	// ErrNotInitialized means that the nodes do not belong to a cluster yet.
	ErrNotInitialized = errors.New("cluster not initialized")
	// ErrWrongCluster means that the endpoints belong to different clusters, or to a
	// cluster other than the one passed to WithClusterID. See also ErrNotPrimary.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrNotPrimary means that the cluster is a standby, or has been demoted or replaced. It also
	// matches ErrWrongCluster, which is the Error.Kind.
	ErrNotPrimary error = wrongClusterKind("not the primary")
	// ErrUnauthenticated means that the nodes require a client certificate or an access
	// token and did not receive a valid one; see LoadCertificates and WithAccessToken. A client
	// that connects as a disabled or unknown user gets it too.
	ErrUnauthenticated = errors.New("not authenticated")
	// ErrDenied means that the user lacks permission for the operation. Nothing was
	// changed.
	ErrDenied = errors.New("access denied")
	// ErrFormat means that the nodes use a wire format that this client does not support.
	ErrFormat = errors.New("unknown wire format")
	// ErrInternal means that the server encountered a bug or sent an invalid response.
	ErrInternal = errors.New("internal error")
)

// invalidKind is a sort of ErrInvalid that does not say so twice.
type invalidKind string

func (k invalidKind) Error() string { return string(k) }

// Unwrap returns ErrInvalid.
func (invalidKind) Unwrap() error { return ErrInvalid }

// noSpaceKind is a sort of ErrNoSpace that does not blame a disk.
type noSpaceKind string

func (k noSpaceKind) Error() string { return string(k) }

// Unwrap returns ErrNoSpace.
func (noSpaceKind) Unwrap() error { return ErrNoSpace }

// wrongClusterKind is a sort of ErrWrongCluster that does not blame the endpoints.
type wrongClusterKind string

func (k wrongClusterKind) Error() string { return string(k) }

// Unwrap returns ErrWrongCluster.
func (wrongClusterKind) Unwrap() error { return ErrWrongCluster }

// Error describes why a call failed. For a write, InDoubt is false only if the write was
// definitely not applied and never will be.
type Error struct {
	Op   string // "get", "put", …, or "open"
	Key  string // empty if the call has no key or several keys
	Kind error  // one of the Err variables of this package
	// InDoubt reports that the write may or may not have been applied. With WithRequestID
	// it is also set if the cluster could not rule out an earlier call with the same ID.
	InDoubt bool
	// Attempts is the number of times that the operation was sent to a node.
	Attempts int
	// Shard and Node identify the source of the last response. They are 0 and "" if it is
	// unknown.
	Shard uint64
	Node  string
	// RetryAfter is the delay that an overloaded or full server requested before a retry.
	RetryAfter time.Duration
	// Exists and Version describe the key's actual state when Kind is ErrConditionFailed.
	// Version is 0 if the key did not exist.
	Exists  bool
	Version uint64
	// RetainedSince is how far back the history reaches, if a watch with Since fails with ErrCompacted.
	// It is zero if the nodes do not report that.
	RetainedSince time.Time
	// Err is the most recent underlying cause, or nil if there is nothing to add to Kind.
	Err error
}

// Error describes the operation, the kind of failure, whether the outcome is unknown, and
// the most recent cause.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Op)
	if e.Key != "" {
		fmt.Fprintf(&b, " %s", quoteKey(e.Key))
	}
	fmt.Fprintf(&b, ": %v", e.Kind)
	if e.Attempts > 1 {
		fmt.Fprintf(&b, " after %d attempts", e.Attempts)
	}
	if e.InDoubt && e.Kind != ErrInDoubt {
		b.WriteString(" (outcome unknown: it may or may not have been applied)")
	}
	if e.Err != nil {
		fmt.Fprintf(&b, ": %v", e.Err)
	}
	return b.String()
}

// Unwrap returns the errors that [errors.Is] and [errors.As] should match: Kind and, where
// they apply, [ErrInDoubt], [ErrNotPrimary], the context error and Err.
func (e *Error) Unwrap() []error {
	all := make([]error, 0, 4)
	all = append(all, e.Kind)
	if e.InDoubt {
		all = append(all, ErrInDoubt)
	}
	switch e.Kind {
	case ErrTimeout:
		all = append(all, context.DeadlineExceeded)
	case ErrCanceled:
		all = append(all, context.Canceled)
	case ErrWrongCluster:
		if errors.Is(e.Err, kverr.ErrNotPrimary) {
			all = append(all, ErrNotPrimary)
		}
	}
	if e.Err != nil {
		all = append(all, e.Err)
	}
	return all
}

// quoteKey shows a key on one line of bounded length.
func quoteKey(key string) string {
	const most = 64
	if len(key) > most {
		return fmt.Sprintf("%q… (%d bytes)", key[:most], len(key))
	}
	return fmt.Sprintf("%q", key)
}

func invalid(op, key, format string, args ...any) *Error {
	return &Error{Op: op, Key: key, Kind: ErrInvalid, Err: fmt.Errorf(format, args...)}
}

// endKind is the kind of a call that ended for a reason of its caller's.
func endKind(cause error) error {
	switch {
	case errors.Is(cause, ErrClosed):
		return ErrClosed
	case errors.Is(cause, context.Canceled):
		return ErrCanceled
	default:
		return ErrTimeout
	}
}
