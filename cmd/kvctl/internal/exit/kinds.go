package exit

import (
	"errors"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
)

// errorKinds name errors in JSON, the more particular ones first. Programs may rely on
// them: append only. What is none of them goes by its exit code.
var errorKinds = []struct {
	name    string
	targets []error
}{
	{"outcome_unknown", []error{client.ErrInDoubt, kverr.OutcomeUnknown}},
	{"too_large", []error{client.ErrTooLarge}},
	{"cross_slot", []error{client.ErrCrossSlot, kverr.CrossSlot}},
	{"bad_token", []error{client.ErrBadToken}},
	{"condition_failed", []error{client.ErrConditionFailed, kverr.CondFailed}},
	{"not_a_number", []error{client.ErrNotANumber, kverr.NotANumber}},
	{"wrong_type", []error{client.ErrWrongType, kverr.WrongType}},
	{"overflow", []error{client.ErrOverflow, kverr.Overflow}},
	{"compacted", []error{client.ErrCompacted, kverr.Compacted}},
	{"quota_exceeded", []error{client.ErrQuotaExceeded, kverr.ErrQuotaExceeded}},
	{"no_space", []error{client.ErrNoSpace, kverr.NoSpace}},
	{"overloaded", []error{client.ErrOverloaded, kverr.Overloaded}},
	{"not_initialized", []error{client.ErrNotInitialized, kverr.NotInitialized}},
	{"wrong_cluster", []error{client.ErrWrongCluster, kverr.WrongCluster}},
	{"unauthenticated", []error{client.ErrUnauthenticated, kverr.Unauthenticated}},
	{"denied", []error{client.ErrDenied, kverr.Denied}},
	{"expired", []error{client.ErrExpired, kverr.Expired}},
	{"format", []error{client.ErrFormat, kverr.Format}},
	{"internal", []error{client.ErrInternal, kverr.Internal}},
	{"changed", []error{client.ErrChanged}},
	{"snapshot_gone", []error{client.ErrSnapshotGone}},
}

var exitKinds = map[int]string{
	Usage: "usage", NotFound: "not_found", Conflict: "conflict", Unavailable: "unavailable",
	Timeout: "timeout", OutcomeUnknown: "outcome_unknown", Unhealthy: "unhealthy", Differ: "differ",
	Unverified: "unverified", Unauthenticated: "unauthenticated", NoSpace: "no_space", Condition: "condition_failed", Compacted: "compacted",
	Partial: "partial", Lost: "lost", Interrupted: "interrupted",
}

// finalKind keeps a consistent scan whose node is silent an ErrChanged, after which scripts start again.
func finalKind(told *client.Error) error {
	if told.Kind == client.ErrUnavailable && errors.Is(told.Err, client.ErrChanged) {
		return client.ErrChanged
	}
	return told.Kind
}

// Kind returns the name of an error in JSON.
func Kind(err error, code int) string {
	if code == Interrupted {
		return exitKinds[code]
	}
	last := err
	if told := (*client.Error)(nil); errors.As(err, &told) && !told.InDoubt {
		last = finalKind(told) // its causes would tell a part of it
	}
	for _, row := range errorKinds {
		for _, target := range row.targets {
			if errors.Is(last, target) {
				return row.name
			}
		}
	}
	if name, known := exitKinds[code]; known {
		return name
	}
	return "error"
}
