package maintenance

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"runtime/pprof"
	"time"

	"github.com/prometheus/common/expfmt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxReads limits the diagnostic calls in progress, including those for other nodes.
	maxReads      = 16
	maxCPUProfile = time.Minute
	relayTimeout  = 2 * maxCPUProfile
	// relayedHeader marks a call that must not be passed on again.
	relayedHeader = "ringfort-relayed"
)

// ReadMetrics implements adminv1.MaintenanceServer.
func (s *Service) ReadMetrics(ctx context.Context, req *adminv1.ReadMetricsRequest) (*adminv1.ReadMetricsResponse, error) {
	return read(ctx, s, adminv1.MaintenanceClient.ReadMetrics, req, func() (*adminv1.ReadMetricsResponse, error) {
		var out bytes.Buffer
		text := gzip.NewWriter(&out)
		families, err := s.o.Metrics().Gather()
		if err != nil { // the other metrics are still of use
			fmt.Fprintf(text, "# Some metrics are missing: %q\n", err)
		}
		for _, family := range families {
			if _, err := expfmt.MetricFamilyToText(text, family); err != nil {
				return nil, err
			}
		}
		err = text.Close()
		return &adminv1.ReadMetricsResponse{GzippedText: out.Bytes()}, err
	})
}

// ReadProfile implements adminv1.MaintenanceServer.
func (s *Service) ReadProfile(ctx context.Context, req *adminv1.ReadProfileRequest) (*adminv1.ReadProfileResponse, error) {
	return read(ctx, s, adminv1.MaintenanceClient.ReadProfile, req, func() (_ *adminv1.ReadProfileResponse, err error) {
		var out bytes.Buffer
		switch name := req.GetName(); name {
		case "cpu":
			err = profileCPU(ctx, &out, duration(req.GetDurationUs()))
		case "heap", "goroutine":
			err = pprof.Lookup(name).WriteTo(&out, 0) // unlike a stack dump, this format has no arguments
		default:
			err = kverr.New(kverr.Invalid, "there is no profile %.40q: choose cpu, heap or goroutine", name)
		}
		return &adminv1.ReadProfileResponse{Profile: out.Bytes()}, err
	})
}

func profileCPU(ctx context.Context, out io.Writer, d time.Duration) error {
	if d == 0 || d > maxCPUProfile {
		return kverr.New(kverr.Invalid, "a CPU profile needs a duration of at most %v, not %v", maxCPUProfile, d)
	}
	if err := pprof.StartCPUProfile(out); err != nil {
		return kverr.New(kverr.Conflict, "%w: try again when the other profile has finished", err)
	}
	defer pprof.StopCPUProfile()
	return clock.Sleep(ctx, d)
}

// read answers a diagnostic call with local, or passes it on to the node that it names.
func read[Request interface{ GetNode() string }, Response any](ctx context.Context, s *Service,
	method func(adminv1.MaintenanceClient, context.Context, Request, ...grpc.CallOption) (*Response, error),
	req Request, local func() (*Response, error),
) (*Response, error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	default:
		return nil, kverr.New(kverr.Overloaded, "%d requests for metrics and profiles are in progress: try again later", maxReads)
	}
	node := shardmap.NodeID(req.GetNode())
	if node == "" || node == s.o.Self {
		return local()
	}
	if len(metadata.ValueFromIncomingContext(ctx, relayedHeader)) > 0 {
		return nil, kverr.New(kverr.Unavailable, "the address of node %s is now used by node %s", node.Short(), s.o.Self.Short())
	}
	remote := adminv1.NewMaintenanceClient(s.o.Peers.To(node, relayTimeout, wire.Unsent))
	return method(remote, metadata.AppendToOutgoingContext(ctx, relayedHeader, "1"), req)
}
