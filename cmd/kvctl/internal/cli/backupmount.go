package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/atomicfile"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/platform"
)

// followedDirectory is what kvctl backup follow remembers of a directory, beside the context file. Nothing
// in an empty directory can tell a new location from one that is not mounted (ADR 0080).
type followedDirectory struct {
	MountPoint string `json:"mount_point,omitempty"`
	ClusterID  string `json:"cluster_id"`
	Encrypted  bool   `json:"encrypted"`
}

func (a *app) followedFile(dir string) (string, error) {
	contexts, err := config.Path(a.getenv)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	return filepath.Join(filepath.Dir(contexts), "followed", fmt.Sprintf("%x.json", sha256.Sum256([]byte(dir)))), err
}

// resolveLinks returns an absolute path without symbolic links in the part of it that exists.
func resolveLinks(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveLinks(parent), filepath.Base(path))
	}
	return path
}

// recallDirectory returns the zero value if nothing is known.
func (a *app) recallDirectory(dir string) followedDirectory {
	if was := a.recallName(resolveLinks(dir)); was != (followedDirectory{}) {
		return was
	}
	return a.recallName(dir)
}

func (a *app) recallName(dir string) (was followedDirectory) {
	path, err := a.followedFile(dir)
	if err != nil {
		return was // rememberDirectory reports it
	}
	data, err := bounded.ReadFile(path, 1<<16)
	if err == nil {
		err = json.Unmarshal(data, &was)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.note("warning: cannot tell whether %s has had backups before: %s: %v", dir, path, err)
	}
	return was
}

// rememberDirectory returns a function for backup.FollowOptions.Stored.
func (a *app) rememberDirectory(dir string) func(*backup.Segment) {
	var saved followedDirectory
	mountPoint := platform.MountPoint(resolveLinks(dir))
	return func(s *backup.Segment) {
		now := followedDirectory{MountPoint: mountPoint, ClusterID: s.ClusterID, Encrypted: s.ToKey != ""}
		if now == saved {
			return
		}
		saved = now
		if err := a.saveDirectory(dir, now); err != nil {
			a.note("warning: a later start will not notice if %s is not mounted: %v; set %s to a writable path", dir, err, config.EnvConfig)
		}
	}
}

// saveDirectory also uses the unresolved name, because a link or its target can go with the file system.
func (a *app) saveDirectory(dir string, d followedDirectory) error {
	return cmp.Or(a.saveName(resolveLinks(dir), d), a.saveName(dir, d))
}

func (a *app) saveName(dir string, d followedDirectory) error {
	path, err := a.followedFile(dir)
	if err != nil {
		return err
	}
	data, err := json.Marshal(d)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(path, data, 0o600)
}

// isUnused reports whether a location is a missing or empty directory. Its user reports other errors.
func isUnused(ctx context.Context, place string) bool {
	if strings.HasPrefix(place, backup.S3Scheme) {
		return false
	}
	unused, err := backup.Unused(ctx, backup.Dir(place))
	return unused || errors.Is(err, fs.ErrNotExist)
}

// checkMounted refuses an empty directory whose file system has gone since the last recording.
func (a *app) checkMounted(ctx context.Context, f backupFlags) error {
	if f.newLocation || !isUnused(ctx, f.to) {
		return nil
	}
	if was := a.recallDirectory(f.to).MountPoint; len(platform.MountPoint(resolveLinks(f.to))) < len(was) && platform.MountPoint(was) != was {
		return &commandError{code: exitConflict, err: fmt.Errorf("%s has no backups, and the file system that held them is not mounted at %s", f.to, was),
			hint: "mount it and retry, or pass --new-location to start again on the file system that is there now"}
	}
	return nil
}

// checkEncryption keeps a recording from losing its encryption with the backups that it inherited it from.
func (a *app) checkEncryption(ctx context.Context, f backupFlags, cluster string) error {
	if len(f.keys) > 0 || f.noEncryption || !isUnused(ctx, f.to) {
		return nil
	}
	if was := a.recallDirectory(f.to); was.Encrypted && was.ClusterID == cluster {
		return usageErrorf("check that it is mounted; to start again, pass --to-key or --no-encryption",
			"%s has no backup to inherit a key from, but the last recording there was encrypted", f.to)
	}
	a.note("%s has no backups: starting a new location without encryption", f.to)
	return nil
}

// checkBackupEncryption is checkEncryption for a backup, from which the recording would inherit no key.
func (a *app) checkBackupEncryption(ctx context.Context, f backupFlags) error {
	if !isUnused(ctx, f.to) || !a.recallDirectory(f.to).Encrypted {
		return nil
	}
	status, err := a.cluster.Status(ctx)
	if err != nil {
		return err
	}
	return a.checkEncryption(ctx, f, status.ClusterID)
}
