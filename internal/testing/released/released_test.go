package released

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

func TestMissing(t *testing.T) {
	then := []string{"flag a = 1", "flag b = 2"}
	for _, tc := range []struct {
		name string
		now  []string
		gone []string
	}{
		{"the same", []string{"flag a = 1", "flag b = 2"}, nil},
		{"more", []string{"flag b = 2", "flag c = 3", "flag a = 1"}, nil},
		{"gone", []string{"flag a = 1"}, []string{"flag b = 2"}},
		{"changed", []string{"flag a = 1", "flag b = 3"}, []string{"flag b = 2"}},
	} {
		if got := Missing(then, tc.now); !slices.Equal(got, tc.gone) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.gone)
		}
	}
}

func TestARemovalMustBeListedTruthfully(t *testing.T) {
	then, now := []string{"a", "b"}, []string{"a"}
	for removed, want := range map[string]int{
		"# 0.9.0: c replaces it.\nb\n":      0,
		"":                                  1,
		"b\n":                               1,
		"# 0.9.0: c replaces it.\n\nb\n":    1,
		"# 0.9.0: c replaces them.\na\nb\n": 1,
		"# 0.9.0: c replaces them.\nb\nz\n": 1,
	} {
		if faults := compare(then, now, removed); len(faults) != want {
			t.Errorf("with the list %q, the faults are %q, want %d", removed, faults, want)
		}
	}
}

func TestARecordForgetsEarlierReleases(t *testing.T) {
	t.Chdir(t.TempDir())
	earlier := fstest.MapFS{"list": {Data: []byte("a\nb\n")}, "removed-list": {Data: []byte("# 0.9.0: c replaces it.\nb\n")}}
	if err := os.CopyFS("testdata", earlier); err != nil {
		t.Fatal(err)
	}
	*record = true
	defer func() { *record = false }()
	Check(t, "list", []string{"c", "a"})
	if list, err := os.ReadFile("testdata/list"); err != nil || string(list) != "a\nc\n" {
		t.Errorf("the list is %q: %v", list, err)
	}
}
