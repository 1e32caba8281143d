package session

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
)

func TestEveryKindThatANamespaceCanMeetHasAStatus(t *testing.T) {
	bugs := []kverr.Kind{kverr.Internal, kverr.CondFailed, kverr.CrossSlot, kverr.NotANumber, kverr.Overflow, kverr.WrongType}
	for _, kind := range kverr.Kinds() {
		code := status.Code(Error(kverr.New(kind, "text")))
		if code == codes.Unknown || (code == codes.Internal) != slices.Contains(bugs, kind) {
			t.Errorf("%v becomes %v", kind, code)
		}
	}
}

func TestARefusalDoesNotHideAnUnknownOutcome(t *testing.T) {
	if err := Error(kverr.New(kverr.OutcomeUnknown, "%w", mvcc.ErrCompacted)); status.Code(err) != codes.Unavailable {
		t.Errorf("got %v", err)
	}
}
