package followed

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/atomicfile"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/platform"
)

const maxFileBytes = 64 << 10

// Directory describes a directory as it was during the last recording.
type Directory struct {
	MountPoint string `json:"mount_point,omitempty"`
	ClusterID  string `json:"cluster_id"`
	Encrypted  bool   `json:"encrypted"`
}

// Unmounted reports whether the file system that held dir has gone.
func (d Directory) Unmounted(dir string) bool {
	return len(MountPoint(dir)) < len(d.MountPoint) && platform.MountPoint(d.MountPoint) != d.MountPoint
}

// MountPoint returns the current mount point of a directory, which need not exist.
func MountPoint(dir string) string { return platform.MountPoint(resolveLinks(dir)) }

// Registry has the directories of the user whose environment Getenv reads.
type Registry struct{ Getenv func(string) string }

// Load returns the zero value if nothing is known. It can return a result beside an error.
func (r Registry) Load(dir string) (d Directory, problems error) {
	paths, _ := r.files(dir) // Without them nothing was saved, and Save reports why.
	for _, path := range paths {
		data, err := bounded.ReadFile(path, maxFileBytes)
		if err == nil {
			err = json.Unmarshal(data, &d)
		}
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			problems = fmt.Errorf("%s: %w", path, err)
		}
	}
	return d, problems
}

// Save replaces what is known about a directory.
func (r Registry) Save(dir string, d Directory) error {
	paths, err := r.files(dir)
	if err != nil {
		return err
	}
	data, err := json.Marshal(d)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Write(path, data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// files has one for the unresolved name too, because a link or its target can go with the file system.
func (r Registry) files(dir string) (paths []string, _ error) {
	contexts, err := config.Path(r.Getenv)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	for _, name := range []string{resolveLinks(dir), dir} {
		paths = append(paths, filepath.Join(filepath.Dir(contexts), "followed", fmt.Sprintf("%x.json", sha256.Sum256([]byte(name)))))
	}
	return paths, nil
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
