package backupjob

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestADataDirectoryIsRefused(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "data")
	if err := errors.Join(os.MkdirAll(filepath.Join(data, "store"), 0o700), os.WriteFile(filepath.Join(data, "identity"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	refused := map[string]bool{"data": true, "data/new/backups": true, "data-backups": false}
	if os.Symlink(filepath.Join(data, "store"), filepath.Join(root, "link")) == nil { // Windows may not allow it
		refused["link/backups"] = true
	}
	for name, want := range refused {
		to, err := new(opener).open(filepath.Join(root, name))
		if err == nil {
			err = to.Put(t.Context(), "object", nil)
		}
		if (err != nil) != want || want && !strings.Contains(err.Error(), "data directory") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestADirectoryNeedsItsParent(t *testing.T) {
	to, err := new(opener).open(filepath.Join(t.TempDir(), "mistyped", "backups"))
	if err != nil {
		t.Fatal(err)
	}
	if err := to.Put(t.Context(), "object", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want a missing directory", err)
	}
}

func TestListingsAreBounded(t *testing.T) {
	to, err := (&opener{maxListed: 2}).open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []error{nil, nil, locations.ErrTooManyObjects} {
		if err := to.Put(t.Context(), "packs/"+strings.Repeat("a", i+1), nil); err != nil {
			t.Fatal(err)
		}
		if _, err := to.List(t.Context(), "packs/"); !errors.Is(err, want) {
			t.Errorf("%d objects: got %v, want %v", i+1, err, want)
		}
	}
}
