// Package released keeps what the last release has, for tests: lists of names, flags and
// fields, one a line, that a build must still have, unless a second list says that it was
// removed on purpose.
package released

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var record = flag.Bool("released.record", false, "replace the released lists with this version's names; run once, on the release commit")

// Check fails for each line of testdata/NAME that is not among now, unless testdata/removed-NAME lists
// it. More may have come.
func Check(t *testing.T, name string, now []string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	removedPath := filepath.Join("testdata", "removed-"+name)
	if *record {
		if err := replace(path, removedPath, now); err != nil {
			t.Fatal(err)
		}
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	then := strings.Split(strings.TrimSuffix(string(raw), "\n"), "\n")
	removed, err := os.ReadFile(removedPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for _, fault := range compare(then, now, string(removed)) {
		t.Errorf("%s: %s", name, fault)
	}
}

// replace writes the list of a new release, from which nothing has been removed yet.
func replace(path, removedPath string, now []string) error {
	lines := slices.Compact(slices.Sorted(slices.Values(now)))
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return err
	}
	return os.RemoveAll(removedPath)
}

// compare returns what is wrong with the lists. In removed, each paragraph begins with a comment that gives
// the release and the reason.
func compare(then, now []string, removed string) (faults []string) {
	var listed []string
	explained := false
	for line := range strings.SplitSeq(removed, "\n") {
		if line == "" || strings.HasPrefix(line, "# ") {
			explained = line != ""
			continue
		}
		if !explained {
			faults = append(faults, "this is listed as removed without a reason: "+line)
		}
		listed = append(listed, line)
	}
	gone := Missing(then, now)
	for _, line := range Missing(gone, listed) {
		faults = append(faults, "this was released, and is gone or has changed: "+line)
	}
	for _, line := range Missing(listed, gone) {
		faults = append(faults, "this is listed as removed, but is still there or was never released: "+line)
	}
	return faults
}

// Missing is what of then is not among now.
func Missing(then, now []string) (gone []string) {
	has := make(map[string]bool, len(now))
	for _, line := range now {
		has[line] = true
	}
	for _, line := range then {
		if !has[line] {
			gone = append(gone, line)
		}
	}
	return gone
}
