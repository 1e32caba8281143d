package lint

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const etcdPage = "../../docs/develop/porting.md"

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The options are listed in a file, because only the module tests/peers depends on etcd, and these
// tests must not download it.
func TestTheEtcdPageNamesEveryOption(t *testing.T) {
	const optionsFile = "testdata/etcd-options.txt"
	var lines []string
	for line := range strings.Lines(readText(t, optionsFile)) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	if len(lines) < 2 {
		t.Fatalf("%s has no options: the lint would pass on anything", optionsFile)
	}
	release, options := lines[0], lines[1:]
	if !strings.Contains(readText(t, "../../tests/peers/go.mod"), "\t"+release+"\n") {
		t.Errorf("tests/peers no longer uses %s: write %s again, with the commands at its top", release, optionsFile)
	}
	page := readText(t, etcdPage)
	for _, option := range options {
		if !regexp.MustCompile(`\b` + option + `\b`).MatchString(page) {
			t.Errorf("%s does not name etcd's option %s", etcdPage, option)
		}
	}
}
