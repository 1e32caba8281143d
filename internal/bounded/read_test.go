package bounded

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadFileEnforcesTheLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if _, err := ReadFile(path, 4); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: %v", err)
	}
	if err := os.WriteFile(path, []byte("four"), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := ReadFile(path, 4); err != nil || string(data) != "four" {
		t.Errorf("file at the limit: %q, %v", data, err)
	}
	for _, path := range []string{path, "/dev/zero"} {
		data, err := ReadFile(path, 3)
		if data != nil || !errors.As(err, new(*TooLargeError)) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %q, %v; want a size error that names the file", path, data, err)
		}
	}
}
