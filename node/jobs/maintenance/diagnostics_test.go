package maintenance

import (
	"context"
	"errors"
	"math"
	"testing"

	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestProfilesAreBounded(t *testing.T) {
	s := New(Options{Self: "self"})
	want := func(ctx context.Context, req *adminv1.ReadProfileRequest, want error) {
		t.Helper()
		if resp, err := s.ReadProfile(ctx, req); !errors.Is(err, want) || err == nil && len(resp.GetProfile()) == 0 {
			t.Errorf("%v: %d bytes and error %v, want %v", req, len(resp.GetProfile()), err, want)
		}
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	want(canceled, &adminv1.ReadProfileRequest{Name: "cpu", DurationUs: 60e6}, context.Canceled)
	want(t.Context(), &adminv1.ReadProfileRequest{Name: "cpu", DurationUs: 1}, nil)
	want(t.Context(), &adminv1.ReadProfileRequest{Name: "cpu", DurationUs: math.MaxUint64}, kverr.Invalid)
	want(t.Context(), &adminv1.ReadProfileRequest{Name: "cmdline"}, kverr.Invalid)
	relayed := metadata.NewIncomingContext(t.Context(), metadata.Pairs(relayedHeader, "1"))
	want(relayed, &adminv1.ReadProfileRequest{Name: "heap", Node: "other"}, kverr.Unavailable)
	for range maxReads {
		s.reading <- struct{}{}
	}
	want(t.Context(), &adminv1.ReadProfileRequest{Name: "heap"}, kverr.Overloaded)
}
