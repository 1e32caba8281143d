package manual

import (
	"os/exec"
	"testing"
)

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		name, shown, printed string
		same                 bool
	}{
		{"numbers and spaces", "n1   up  127.0.0.1:7401  1,204", "n3\tup 10.0.0.3:21000 7", true},
		{"sizes and durations", "2.0 KiB in 1m3s", "900 B in 12ms", true},
		{"durations with a space", "took 38 µs", "took 2.96 ms", true},
		{"times, IDs and paths", "2027-01-04T10:00:00Z 3fa9c2d1 in /mnt/a", "2000-01-01T00:00:01.5Z 00417788 in /b/c", true},
		{"the order of lines", "up\ndown", "down\nup\nup", true},
		{"an excerpt", "up\n...", "down\nup", true},
		{"a shortened line", "error: ... try again", "error: n2 is down; try again", true},
		{"another word", "n1 up", "n1 down", false},
		{"another column", "NODE STATE", "NODE STATE ZONE", false},
		{"another kind of value", "took 2s", "took 2 KiB", false},
		{"a line that is no longer printed", "up\ndown\n...", "up", false},
		{"a new line", "up", "up\nwarning", false},
		{"a block without output", "...", "up", false},
	} {
		err := Compare(c.shown, c.printed)
		if same := err == nil; same != c.same {
			t.Errorf("%s: Compare(%q, %q) = %v", c.name, c.shown, c.printed, err)
		}
	}
}

func TestEveryBlockHasItsOwnNameAndATest(t *testing.T) {
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := Blocks()
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string]string{}
	for _, block := range blocks {
		if other, taken := pages[block.Name]; taken {
			t.Errorf("%s and %s both have a block called %s", other, block.Page, block.Name)
		}
		pages[block.Name] = block.Page
		search := exec.Command("git", "grep", "--untracked", "-qF",
			"-e", "manual "+block.Name+" ", "-e", `"`+block.Name+`"`, "--", "*.txtar", "*_test.go")
		search.Dir = root
		if err := search.Run(); err != nil {
			t.Errorf("%s: no test compares the block %s with the output of a command (%v)", block.Page, block.Name, err)
		}
	}
}
