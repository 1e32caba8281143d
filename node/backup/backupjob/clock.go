package backupjob

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// peersAsked is how many other clocks a node compares with its own.
	peersAsked = 4
	// clockTimeout is how long a peer may take to answer, which also bounds the error of its reading.
	clockTimeout = 500 * time.Millisecond
	// clocksAgree is the largest difference between clocks that count as showing the same time.
	clocksAgree = time.Second
)

// Clocks are the other clocks of the cluster. Times are in microseconds, and 0 without an answer.
type Clocks struct {
	Live      func() []shardmap.NodeID
	Wall      func(node shardmap.NodeID, timeout time.Duration) uint64
	ShardTime func() uint64
}

// Clock returns the clock that dates backups and recorded changes.
func (j *Job) Clock() *backup.Clock { return j.clock }

// readClocks returns the median of the nodes' clocks (BS9). Shard time only breaks a tie, because it stays
// ahead for good once a majority has been wrong.
func (j *Job) readClocks(context.Context) backup.Reading {
	if j.o.Map() == nil {
		return backup.Reading{}
	}
	// Each reading is taken back to the start of the monotonic clock, so that they can be compared.
	origin := func(read func() uint64) time.Time {
		asked := j.o.Clock.Mono()
		if reading := read(); reading != 0 {
			return time.UnixMicro(int64(reading)).Add(-(asked + j.o.Clock.Mono()) / 2)
		}
		return time.Time{}
	}
	peers := slices.DeleteFunc(j.o.Clocks.Live(), func(node shardmap.NodeID) bool { return node == j.o.Self })
	all := fanout.Map(fanout.AtOnce, peers[:min(len(peers), peersAsked)], func(node shardmap.NodeID) time.Time {
		return origin(func() uint64 { return j.o.Clocks.Wall(node, clockTimeout) })
	})
	all = append(slices.DeleteFunc(all, time.Time.IsZero), origin(j.o.Clock.WallMicros))
	median, agreed := majority(all)
	if !agreed && len(all) > 1 {
		median, agreed = majority(slices.DeleteFunc(append(all, origin(j.o.Clocks.ShardTime)), time.Time.IsZero))
	}
	return backup.Reading{Time: median.Add(j.o.Clock.Mono()), Agreed: agreed}
}

// majority returns the lower median, and whether most of several clocks are close to it.
func majority(clocks []time.Time) (median time.Time, agreed bool) {
	slices.SortFunc(clocks, time.Time.Compare)
	median = clocks[(len(clocks)-1)/2]
	near := 0
	for _, t := range clocks {
		if t.Sub(median).Abs() <= clocksAgree {
			near++
		}
	}
	return median, near > max(1, len(clocks)/2)
}

// ClockService returns the handler of admin.v1.Clock.
func (j *Job) ClockService() adminv1.ClockServer { return clockService{j: j} }

type clockService struct {
	adminv1.UnimplementedClockServer
	j *Job
}

// ClusterTime implements adminv1.ClockServer.
func (s clockService) ClusterTime(ctx context.Context, _ *adminv1.ClusterTimeRequest) (*adminv1.ClusterTimeResponse, error) {
	agreed := s.j.clock.Sync(ctx)
	return &adminv1.ClusterTimeResponse{UnixUs: s.j.now().UnixMicro(), Agreed: agreed}, nil
}

// forgetFuture drops the times that a wrong clock has left in the progress of a schedule. They would
// postpone its work, and hide that it is overdue.
func forgetFuture(p *adminv1.BackupProgress, now time.Time) {
	future := func(unixMicros int64) bool { return time.UnixMicro(unixMicros).Sub(now) > 2*clocksAgree }
	if future(p.GetLast().GetUnixUs()) {
		p.Last = nil
	}
	if future(p.SinceUs) {
		p.SinceUs = now.UnixMicro()
	}
	if future(p.ChangesUntilUs) {
		p.ChangesUntilUs = 0
	}
	for _, gap := range p.Gaps {
		if future(gap.FromUs) { // its real start is unknown
			gap.FromUs = p.SinceUs
		}
		if future(gap.ToUs) {
			gap.ToUs = now.UnixMicro()
		}
	}
}
