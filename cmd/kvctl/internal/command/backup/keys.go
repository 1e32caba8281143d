package backup

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
)

// choosesKeys reports whether the flags decide about the encryption.
func (f backupFlags) choosesKeys() bool { return len(f.keys) > 0 || f.noEncryption }

// watchClusterKeys returns a function for backup.Options.ClusterKeys. It keeps asking a cluster that has no
// keys, because a restore may bring some. Only the first question must be answered.
func watchClusterKeys(ctx context.Context, env *cmdenv.Env) (func() string, error) {
	toKey, err := backups.ClusterKeys(ctx, env.Cluster.Member().Within(env.TimeoutOr(writing.CutTimeout)))
	var mu sync.Mutex
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		if toKey == "" {
			toKey, _ = backups.ClusterKeys(context.WithoutCancel(ctx), env.Cluster.Member().Within(2*admin.ProbeTimeout))
		}
		return toKey
	}, err
}

// keepKeys makes the choice of --to-key or --no-encryption that of the cluster. A cluster that has not
// finished its upgrade cannot keep it, and its backups inherit only the keys of their location.
func keepKeys(ctx context.Context, env *cmdenv.Env, toKey string) error {
	before, err := backups.ClusterKeys(ctx, env.Member())
	after := before
	if err == nil && before != toKey {
		after, err = backups.StoreKeys(ctx, env, toKey)
	}
	switch {
	case exit.Code(ctx, err) == exit.Conflict:
	case err != nil:
		return err
	case after == before:
	case after == "":
		env.Out.Note("the cluster no longer has backup keys, so only locations that are already encrypted stay encrypted")
	default:
		env.Out.Note("the cluster now encrypts its backups for %s, except in locations that have other keys", backup.DescribeKeys(after))
	}
	return nil
}

// keepingKeys adds keepKeys to a function for backup.FollowOptions.Stored, which may be nil. A recording that
// is refused stores no segment, and so leaves the cluster's keys alone.
func keepingKeys(ctx context.Context, env *cmdenv.Env, stored func(*backup.Segment)) func(*backup.Segment) {
	kept := false
	return func(s *backup.Segment) {
		if stored != nil {
			stored(s)
		}
		if kept || ctx.Err() != nil {
			return
		}
		err := keepKeys(ctx, env, s.ToKey)
		if err != nil {
			env.Out.Note("%v; retrying after the next segment", err)
		}
		kept = err == nil
	}
}
