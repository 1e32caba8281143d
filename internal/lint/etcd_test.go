package lint

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const etcdPage = "../../docs/develop/etcd.md"

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestTheEtcdPageShowsOnlyCompiledCode(t *testing.T) {
	code := readText(t, "../../client/lock/example_etcd_test.go") +
		readText(t, "../../tests/peers/internal/etcdport/etcdport.go")
	blocks := regexp.MustCompile("(?s)```go(.*?)```").FindAllStringSubmatch(readText(t, etcdPage), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range blocks {
		if !strings.Contains(code, block[1]) {
			t.Errorf("neither file of code has:%s", block[1])
		}
	}
}

func TestTheEtcdPageNamesEveryOption(t *testing.T) {
	// Only the module tests/peers depends on etcd.
	download := exec.Command("go", "mod", "download", "-json", "go.etcd.io/etcd/client/v3")
	download.Dir = "../../tests/peers"
	output, err := download.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(output, &module); err != nil {
		t.Fatal(err)
	}
	page := readText(t, etcdPage)
	declaration := regexp.MustCompile(`(?m)^func (With\w+)\(`)
	for _, dir := range []string{module.Dir, filepath.Join(module.Dir, "concurrency")} {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		var source strings.Builder
		for _, name := range files {
			source.WriteString(readText(t, name))
		}
		options := declaration.FindAllStringSubmatch(source.String(), -1)
		if len(options) == 0 {
			t.Errorf("%s has no options", dir)
		}
		for _, option := range options {
			if !regexp.MustCompile(`\b` + option[1] + `\b`).MatchString(page) {
				t.Errorf("the page does not name %s of %s", option[1], dir)
			}
		}
	}
}
