package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/followed"
)

// recallDirectory returns the zero value if nothing is known.
func recallDirectory(env *cmdenv.Env, dir string) followed.Directory {
	was, err := followed.Registry{Getenv: env.Getenv}.Load(dir)
	if err != nil {
		env.Out.Note("warning: cannot tell whether %s has had backups before: %v", dir, err)
	}
	return was
}

// rememberDirectory returns a function for backup.FollowOptions.Stored.
func rememberDirectory(env *cmdenv.Env, dir string) func(*backup.Segment) {
	var saved followed.Directory
	registry, mountPoint := followed.Registry{Getenv: env.Getenv}, followed.MountPoint(dir)
	return func(s *backup.Segment) {
		now := followed.Directory{MountPoint: mountPoint, ClusterID: s.ClusterID, Encrypted: s.ToKey != ""}
		if now == saved {
			return
		}
		saved = now
		if err := registry.Save(dir, now); err != nil {
			env.Out.Note("warning: a later start will not notice if %s is not mounted: %v; set %s to a writable path", dir, err, config.EnvConfig)
		}
	}
}

// isUnused reports whether a location is a missing or empty directory. Its user reports other errors.
func isUnused(ctx context.Context, place string) bool {
	if strings.HasPrefix(place, locations.S3Scheme) {
		return false
	}
	unused, err := backup.Unused(ctx, locations.Dir(place))
	return unused || errors.Is(err, fs.ErrNotExist)
}

// checkMounted refuses an empty directory whose file system has gone since the last recording.
func checkMounted(ctx context.Context, env *cmdenv.Env, f backupFlags) error {
	if f.newLocation || !isUnused(ctx, f.to) {
		return nil
	}
	if was := recallDirectory(env, f.to); was.Unmounted(f.to) {
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("%s has no backups, and the file system that held them is not mounted at %s", f.to, was.MountPoint),
			Hint: "mount it and retry, or pass --new-location to start again on the file system that is there now"}
	}
	return nil
}

// checkEncryption keeps a recording from losing its encryption with the backups that it inherited it from.
func checkEncryption(ctx context.Context, env *cmdenv.Env, f backupFlags, o writing.Options, cluster string) error {
	if f.choosesKeys() || !isUnused(ctx, f.to) || o.ClusterKeys() != "" {
		return nil
	}
	if was := recallDirectory(env, f.to); was.Encrypted && was.ClusterID == cluster {
		return exit.Usagef("check that it is mounted; to start again, pass --to-key or --no-encryption",
			"%s has no backup to inherit a key from, but the last recording there was encrypted", f.to)
	}
	env.Out.Note("%s has no backups: starting a new location without encryption", f.to)
	return nil
}

// checkBackupEncryption is checkEncryption for a backup, from which the recording would inherit no key.
func checkBackupEncryption(ctx context.Context, env *cmdenv.Env, f backupFlags, o writing.Options) error {
	if !isUnused(ctx, f.to) || !recallDirectory(env, f.to).Encrypted {
		return nil
	}
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	return checkEncryption(ctx, env, f, o, status.ClusterID)
}
