package console

import (
	"time"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/shardmap"
)

type backups struct {
	*health.Backups // nil without a schedule
	// Partial says that a node which did not answer may know of a newer state.
	Partial                 bool
	Interval, Kept, Overdue string
	LastAge, Took           time.Duration
	Records                 int
	Size, Limit             uint64
}

func backupsPage(r *request) (page, error) {
	state, err := r.gather()
	if err != nil {
		return page{}, err
	}
	system := state.Shard(uint64(shardmap.SystemShard))
	b := backups{Backups: state.Backups, Partial: system != nil && !system.Ready}
	if b.Backups != nil {
		b.Interval, b.Kept, b.Overdue = formatPeriod(seconds(b.Every)), formatPeriod(seconds(b.Keep)), formatSpan(seconds(b.MaxAge))
		b.LastAge, b.Limit = seconds(b.Age), uint64(b.Rate)
		if last := b.Last; last != nil {
			b.Records, b.Size, b.Took = int(last.Records), uint64(last.Bytes), seconds(last.Duration)
		}
	}
	return page{template: "backups", Title: "Backups", Refresh: liveRefresh, Data: b}, nil
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// formatPeriod gives a configured duration in the largest unit that needs no rounding.
func formatPeriod(d time.Duration) string {
	switch day := 24 * time.Hour; {
	case d%day == 0:
		return plural(int(d/day), "day")
	case d%time.Hour == 0:
		return plural(int(d/time.Hour), "hour")
	case d%time.Minute == 0:
		return plural(int(d/time.Minute), "minute")
	}
	return plural(int(d/time.Second), "second")
}
