package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

var errUnbuilt = errors.New("it does not compile")

// A build is the module with some files replaced. It compiles the tests of each package once.
type build struct {
	root, dir string

	mu       sync.Mutex
	binaries map[string]string // by package
}

// newBuild writes the files into a new directory under temp.
func newBuild(root, temp string, sources map[string]string) (*build, error) {
	dir, err := os.MkdirTemp(temp, "build-")
	if err != nil {
		return nil, err
	}
	replace := make(map[string]string)
	for file, source := range sources {
		path := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
			return nil, err
		}
		replace[filepath.Join(root, filepath.FromSlash(file))] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	b := &build{root: root, dir: dir, binaries: map[string]string{}}
	return b, os.WriteFile(b.overlay(), overlay, 0o600)
}

func (b *build) overlay() string { return filepath.Join(b.dir, "overlay.json") }

// tests returns the path of a package's test binary.
func (b *build) tests(ctx context.Context, pkg string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if binary, ok := b.binaries[pkg]; ok {
		return binary, nil
	}
	binary := filepath.Join(b.dir, fmt.Sprintf("%d.test", len(b.binaries)))
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", b.overlay(), "-o", binary, pkg)
	cmd.Dir = b.root
	if out, err := cmd.CombinedOutput(); ctx.Err() != nil {
		return "", ctx.Err()
	} else if err != nil {
		return "", fmt.Errorf("%s: %w: %w\n%s", pkg, errUnbuilt, err, out)
	}
	b.binaries[pkg] = binary
	return binary, nil
}
