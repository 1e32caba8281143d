package exit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/kverr"
)

func clientError(kind error, inDoubt bool, cause error) error {
	return fmt.Errorf("wrapped: %w", &client.Error{Op: "put", Key: "k", Kind: kind, InDoubt: inDoubt, Err: cause})
}

// KC2: the table of exit codes, kind by kind.
func TestKC2_ExitCodes(t *testing.T) {
	noQuorum := kverr.New(kverr.Unavailable, "shard 2: no quorum since …")
	refused := status.Error(codes.Unavailable, "connection refused")
	for _, c := range []struct {
		name string
		err  error
		want int
	}{
		{"nothing", nil, OK},
		{"any", errors.New("x"), Other},
		{"usage", Usagef("", "x"), Usage},
		{"chosen", &Error{Code: Unhealthy, Err: clientError(client.ErrTimeout, true, nil)}, Unhealthy},
		{"not found", clientError(client.ErrNotFound, false, nil), NotFound},
		{"invalid", clientError(client.ErrInvalid, false, nil), Usage},
		{"too large", clientError(client.ErrTooLarge, false, nil), Usage},
		{"unavailable", clientError(client.ErrUnavailable, false, nil), Unavailable},
		{"overloaded", clientError(client.ErrOverloaded, false, nil), Unavailable},
		{"no space", clientError(client.ErrNoSpace, false, kverr.New(kverr.NoSpace, "x")), NoSpace},
		{"condition", clientError(client.ErrConditionFailed, false, kverr.New(kverr.CondFailed, "x")), Condition},
		{"no number", clientError(client.ErrNotANumber, false, nil), Conflict},
		{"overflow", clientError(client.ErrOverflow, false, nil), Conflict},
		{"compacted", clientError(client.ErrCompacted, false, nil), Compacted},
		{"cross slot", clientError(client.ErrCrossSlot, false, nil), Usage},
		{"bad token", clientError(client.ErrBadToken, false, nil), Usage},
		{"not initialized", clientError(client.ErrNotInitialized, false, nil), Unavailable},
		{"timeout", clientError(client.ErrTimeout, false, nil), Timeout},
		{"timeout, slow answer", clientError(client.ErrTimeout, false, kverr.New(kverr.Deadline, "x")), Timeout},
		{"timeout, no quorum", clientError(client.ErrTimeout, false, noQuorum), Unavailable},
		{"timeout, refused", clientError(client.ErrTimeout, false, fmt.Errorf("node at x: %w", refused)), Unavailable},
		{"timeout in doubt", clientError(client.ErrTimeout, true, noQuorum), OutcomeUnknown},
		{"in doubt", clientError(client.ErrInDoubt, true, nil), OutcomeUnknown},
		{"canceled in doubt", clientError(client.ErrCanceled, true, nil), OutcomeUnknown},
		{"format", clientError(client.ErrFormat, false, nil), Other},
		{"context", context.DeadlineExceeded, Timeout},
		{"no cluster", fmt.Errorf("x: %w", local.ErrNoCluster), NotFound},
		{"unknown node", fmt.Errorf("x: %w", local.ErrUnknownNode), NotFound},
		{"not running", fmt.Errorf("x: %w", local.ErrNotRunning), Conflict},
		{"not ready", &local.NotReadyError{Err: context.DeadlineExceeded}, Unhealthy},
		{"died at start", &local.StartError{}, Other},
		{"flags refused", &local.FlagsError{}, Usage},
		{"interrupted", ErrInterrupted, Interrupted},
		{"several", errors.Join(errors.New("x"), kverr.New(kverr.Unavailable, "y")), Unavailable},
	} {
		if got := Code(t.Context(), c.err); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
	// Every kind of the taxonomy has a code by intent, not by falling through.
	want := map[kverr.Kind]int{
		kverr.Invalid: Usage, kverr.WrongShard: Unavailable, kverr.NotLeader: Unavailable,
		kverr.Unavailable: Unavailable, kverr.Overloaded: Unavailable, kverr.OutcomeUnknown: OutcomeUnknown,
		kverr.Expired: Other, kverr.StaleDuplicate: Other, kverr.Deadline: Timeout,
		kverr.NotInitialized: Unavailable, kverr.WrongCluster: Other, kverr.Format: Other,
		kverr.Internal: Other, kverr.Closed: Unavailable, kverr.Conflict: Conflict,
		kverr.NoSpace: NoSpace, kverr.CondFailed: Condition, kverr.CrossSlot: Usage,
		kverr.Compacted: Compacted, kverr.NotANumber: Conflict, kverr.Overflow: Conflict, kverr.WrongType: Conflict,
		kverr.TooLarge: Usage, kverr.TxnTooLarge: Usage, kverr.Unauthenticated: Unauthenticated, kverr.Denied: Unauthenticated,
	}
	for _, kind := range kverr.Kinds() {
		code, listed := want[kind]
		if got := Code(t.Context(), kverr.New(kind, "x")); !listed || got != code {
			t.Errorf("%v: %d, want %d (listed: %v)", kind, got, code, listed)
		}
	}
}

func TestInterruptOutranksWhatItCaused(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(ErrInterrupted)
	if got := Code(ctx, clientError(client.ErrCanceled, true, nil)); got != Interrupted {
		t.Errorf("exit code %d", got)
	}
	// What ended well in spite of it ended well, such as logs -f.
	if got := Code(ctx, nil); got != OK {
		t.Errorf("exit code %d", got)
	}
}

func TestHelpListsEveryExitCode(t *testing.T) {
	for _, code := range []int{
		OK, Other, Usage, NotFound, Conflict, Unavailable, Timeout,
		OutcomeUnknown, Unauthenticated, Unhealthy, Differ, Unverified, NoSpace,
		Condition, Compacted, Lost, Interrupted,
	} {
		if !strings.Contains(Help, fmt.Sprintf("\n%5d  ", code)) {
			t.Errorf("%d is not in the help", code)
		}
	}
}
