package kvserver

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/ringfort/ringfort/internal/bulk"
)

// Budget makes the background work of the node yield to its operations and scans.
func (s *Server) Budget() *bulk.Budget { return s.budget }

func isBulk(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, bulk.Header)) > 0
}

// recordActivity leaves failures out of the tally. They may have waited for the very repair that would
// yield to them.
func (b *batch) recordActivity(tally *bulk.Tally, failed int, took time.Duration) {
	if !b.bulk {
		b.server.activity.Record(b.arrived, took)
		tally.Add(len(b.answers)-failed, took)
	}
}

// recordPage notes a page of a scan or of a snapshot, which counts as one read.
func (s *Server) recordPage(began time.Time) {
	took := time.Since(began)
	s.activity.Record(began, took)
	s.activity.Reads.Add(1, took)
}
