package output

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/atomicfile"
)

// unpacked is a file as zcat or zstdcat would print it.
func unpacked(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var r io.Reader = bytes.NewReader(raw)
	switch filepath.Ext(path) {
	case ".gz":
		r, err = gzip.NewReader(r)
	case ".zst":
		var d *zstd.Decoder
		d, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		t.Cleanup(d.Close)
		r = d
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return string(text)
}

func names(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return strings.Join(all, " ")
}

func TestAFileIsThereWholeOrNotAtAll(t *testing.T) {
	for _, name := range []string{"f", "f.gz", "f.zst"} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		begin := func(text string) *File {
			t.Helper()
			f, err := CreateFile(path)
			if err == nil {
				_, err = io.WriteString(f, text)
			}
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		if err := begin("never").Discard(); err != nil || names(t, dir) != "" {
			t.Errorf("%s: discarded, there is %q, %v", name, names(t, dir), err)
		}
		if err := begin("old").Commit(); err != nil || unpacked(t, path) != "old" {
			t.Errorf("%s: %q, %v", name, unpacked(t, path), err)
		}
		if err := os.Chmod(path, 0o640); err != nil {
			t.Fatal(err)
		}
		f := begin(strings.Repeat("new", 100_000))
		if got := unpacked(t, path); got != "old" {
			t.Errorf("%s: the old file is %q while the new one is written", name, got)
		}
		if _, err := CreateFile(path); err == nil {
			t.Errorf("%s: two write it at the same time", name)
		}
		if err := f.Commit(); err != nil || unpacked(t, path) != strings.Repeat("new", 100_000) || names(t, dir) != name {
			t.Errorf("%s: %d bytes, there is %q, %v", name, len(unpacked(t, path)), names(t, dir), err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
			t.Errorf("%s: mode %v, %v", name, info.Mode(), err)
		}
		// What a killed process has left goes with the next attempt.
		if err := os.WriteFile(path+atomicfile.Suffix, []byte(strings.Repeat("left", 1000)), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := begin("short").Commit(); err != nil || unpacked(t, path) != "short" || names(t, dir) != name {
			t.Errorf("%s: after a killed one %q, there is %q, %v", name, unpacked(t, path), names(t, dir), err)
		}
	}
}

func TestALinkToAFileStays(t *testing.T) {
	dir := t.TempDir()
	target, link := filepath.Join(dir, "f"), filepath.Join(dir, "latest")
	if err := errors.Join(os.WriteFile(target, nil, 0o600), os.Symlink("f", link)); err != nil {
		t.Fatal(err)
	}
	f, err := CreateFile(link)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(f, "text"); err != nil {
		t.Fatal(err)
	}
	if err := f.Commit(); err != nil || unpacked(t, target) != "text" || names(t, dir) != "f latest" {
		t.Errorf("%q in the target, %v", unpacked(t, target), err)
	}
	if _, err := CreateFile(dir); err == nil {
		t.Error("a directory is taken for a file")
	}
}

// TestAFailedExportLeavesTheLastBackup, whatever has kept the rest of it away.
func TestAFailedExportLeavesTheLastBackup(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f.gz")
	export := func(records int, err error) error {
		t.Helper()
		f, createErr := CreateExportFile(path, "", nil)
		if createErr != nil {
			t.Fatal(createErr)
		}
		for range records {
			if err := f.line(Object{{"key", "k"}, {"value", "v"}}); err != nil {
				t.Fatal(err)
			}
		}
		return f.End(records, err)
	}
	if err := export(2, nil); err != nil || !strings.HasSuffix(unpacked(t, path), "\n{\"end\":{\"records\":2}}\n") {
		t.Errorf("%q, %v", unpacked(t, path), err)
	}
	good := unpacked(t, path)
	if err := export(1, client.ErrTimeout); !errors.Is(err, client.ErrTimeout) || unpacked(t, path) != good {
		t.Errorf("%q, %v", unpacked(t, path), err)
	}
}

// TestAnExportThatEndsEarlyShowsIt in what a pipe has got: in "kvctl export | gzip" the
// exit code is gzip's.
func TestAnExportThatEndsEarlyShowsIt(t *testing.T) {
	interrupted, interrupt := context.WithCancelCause(t.Context())
	interrupt(exit.ErrInterrupted)
	for _, c := range []struct {
		ctx  context.Context
		err  error
		last string
	}{
		{t.Context(), nil, ""},
		{t.Context(), errors.New("no\nleader"), "{\"export ended early\":\"no\\nleader\"\n"},
		{interrupted, context.Canceled, "{\"export ended early\":\"interrupted\"\n"},
	} {
		var out bytes.Buffer
		stream := NewExportStream(c.ctx, &Printer{Stdout: &out})
		const record = "{\"key\":\"a\",\"value\":\"1\"}\n"
		if _, err := io.WriteString(stream, record); err != nil {
			t.Fatal(err)
		}
		if err := stream.End(1, c.err); !errors.Is(err, c.err) || out.String() != record+c.last {
			t.Errorf("%v: %q, %v", c.err, out.String(), err)
		}
	}
}
