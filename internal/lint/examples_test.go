package lint

import (
	"regexp"
	"strings"
	"testing"
)

var goBlock = regexp.MustCompile("(?s)```go(.*?)```")

// These checks are not beside the examples, because Go never reuses the results of a package that reads
// the files of a new clone.
func TestPagesShowOnlyCompiledCode(t *testing.T) {
	for page, files := range map[string][]string{
		"docs/develop/porting.md": {"client/lock/example_etcd_test.go", "tests/peers/internal/etcdport/etcdport.go"},
		"docs/develop/outbox.md":  {"client/example_outbox_test.go"},
	} {
		var code string
		for _, file := range files {
			code += readText(t, "../../"+file)
		}
		blocks := goBlock.FindAllStringSubmatch(readText(t, "../../"+page), -1)
		if len(blocks) == 0 {
			t.Errorf("%s has no code", page)
		}
		for _, block := range blocks {
			if !strings.Contains(code, block[1]) {
				t.Errorf("%s shows code that is not in %v:%s", page, files, block[1])
			}
		}
	}
}
