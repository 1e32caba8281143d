package restore

import (
	"bytes"
	"context"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/clock"
)

const checkpointEvery = 10 * time.Second

// keepCheckpoint returns the checkpoint of a full restore, and saves it in the cluster until stop is called.
// Failures only cause warnings, because a restore without a checkpoint resumes by comparing values.
func keepCheckpoint(ctx context.Context, env *cmdenv.Env, source *Source, resumed bool) (_ *restores.Checkpoint, stop func()) {
	leader := env.SystemLeader(checkpointEvery)
	warn := func(verb string, err error) {
		if err != nil {
			env.Out.Note("warning: could not %s the checkpoint, so resuming takes longer: %v", verb, err)
		}
	}
	part := uint32(source.part.Number)
	var saved []byte
	if resumed {
		answer, err := admin.Call(ctx, leader, admin.Conn.LoadCheckpoint, &adminv1.LoadCheckpointRequest{Part: part})
		warn("load", err)
		saved = answer.GetCheckpoint()
	}
	checkpoint := restores.NewCheckpoint(source.checkpointName(), saved)

	ctx, cancel := context.WithCancel(ctx)
	var saving sync.WaitGroup
	var failure error
	saving.Go(func() {
		for clock.Sleep(ctx, checkpointEvery) == nil {
			if next := checkpoint.Encode(); !bytes.Equal(next, saved) {
				_, err := admin.Call(ctx, leader, admin.Conn.SaveCheckpoint, &adminv1.SaveCheckpointRequest{Checkpoint: next, Part: part})
				if err == nil {
					saved, failure = next, nil
				} else if ctx.Err() == nil {
					failure = err
				}
			}
		}
	})
	return checkpoint, func() {
		cancel()
		saving.Wait()
		warn("save", failure)
	}
}

// checkpointName differs between two attempts that would write different TTLs.
func (s *Source) checkpointName() string {
	if s.resumeTTLs {
		return s.mark() + " with the TTLs of " + s.time().Format(time.RFC3339Nano)
	}
	return s.mark()
}
