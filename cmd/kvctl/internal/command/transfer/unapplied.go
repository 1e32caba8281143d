package transfer

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// warnUnapplied warns about the writes that a read at level any cannot see although a surviving
// replica has them. A replica without a quorum cannot apply its log, and after a crash that is
// everything since its last flush.
func warnUnapplied(ctx context.Context, env *cmdenv.Env, rescue bool) {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		if rescue { // other readers may not be allowed to ask
			env.Out.Note("warning: could not check whether the replicas have applied their logs: %s", exit.Message(err))
		}
		return
	}
	var found bool
	for _, shard := range status.Shards {
		if text := unapplied(shard); text != "" {
			env.Out.Note("warning: %s", text)
			found = true
		}
	}
	if found {
		env.Out.Note("hint: keep the data directories; bring the other nodes back or run kvctl shard recover, which applies the logs, then export again (docs/operate/repair.md)")
	}
}

// unapplied names the replica of a leaderless data shard whose log is furthest ahead of its data.
func unapplied(shard health.Shard) (text string) {
	if shard.System || shard.Ready {
		return ""
	}
	var most uint64
	for _, r := range shard.Replicas {
		if entries := r.LastIndex - min(r.LastIndex, r.Applied); entries > most {
			most = entries
			text = fmt.Sprintf("the result may lack keys of shard %d: it has no leader, and %s has not applied the last %s of its log entries",
				shard.ID, r.Label(), humanize.Comma(int64(entries)))
		}
	}
	return text
}
