package tours

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

var (
	redisCLI  = regexp.MustCompile(`redis-cli [^|\n]*`)
	namesPort = regexp.MustCompile(` -[pu] `)
)

func shellBlocks(page string) (blocks []string) {
	for _, match := range stepSource.FindAllStringSubmatch(page, -1) {
		if match[1] == "sh" {
			blocks = append(blocks, match[2])
		}
	}
	return blocks
}

// Without a port, redis-cli would reach the reader's real Redis.
func TestEveryRedisCLIOfTheManualNamesAPort(t *testing.T) {
	harness.Check(t, fs.WalkDir(os.DirFS(root), "docs", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules":
			return fs.SkipDir
		case !strings.HasSuffix(name, ".md"):
			return nil
		}
		for _, command := range redisCLI.FindAllString(strings.Join(shellBlocks(readFile(t, name)), ""), -1) {
			if !namesPort.MatchString(command) {
				t.Errorf("%s: %s", name, command)
			}
		}
		return nil
	}))
}

func TestTheGuideDeletesExactlyTheMatchingKeys(t *testing.T) {
	t.Parallel()
	testbed.Program(t, "redis-cli")
	c := testbed.StartRingfortWith(t, local.Config{Nodes: 1, FirstPort: 22750})
	_, port, _ := net.SplitHostPort(c.PlainPorts()[0])
	db := redis.NewClient(&redis.Options{Addr: c.PlainPorts()[0], ReadTimeout: patience})
	defer db.Close()
	run := func(block string) ([]byte, error) {
		prelude := fmt.Sprintf("kvctl() { '%s' \"$@\"; }\n", harness.Program(t, "kvctl"))
		cmd := exec.CommandContext(t.Context(), "sh", "-c", prelude+strings.ReplaceAll(block, "-p 7701", "-p "+port))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "RINGFORT_CONFIG=" + t.TempDir() + "/contexts.json", "RINGFORT_ENDPOINTS=" + c.Nodes[0].Address}
		return cmd.CombinedOutput()
	}

	_, section, _ := strings.Cut(readFile(t, "docs/redis/guide.md"), "### Delete many keys")
	section, _, _ = strings.Cut(section, "\n#")
	blocks := shellBlocks(section)
	for _, block := range blocks {
		_, err := db.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for _, key := range []string{"hello", "sess:x hello", "sess:y\nhello", "sess:z'", `sess:z"`, "sess:\x00\xff\\"} {
				p.Set(t.Context(), key, "v", 0)
			}
			for i := range 250 { // several pages in all
				p.MSet(t.Context(), tenKeys(i)...)
			}
			return nil
		})
		harness.Check(t, err)
		output, err := run(block)
		if left := db.Keys(t.Context(), "*").Val(); err != nil || !slices.Equal(left, []string{"hello"}) {
			t.Errorf("%s: %v, and %d keys are left, want only hello\n%s", block, err, len(left), output)
		}
	}
	if len(blocks) != 2 {
		t.Fatalf("the section has %d shell blocks, and this test knows 2", len(blocks))
	}
	if output, err := run(strings.Replace(blocks[1], `"SCAN"`, `"UNKNOWN"`, 1)); err == nil {
		t.Errorf("the loop hides an error:\n%s", output)
	}
}

func tenKeys(slot int) (pairs []any) {
	for i := range 10 {
		pairs = append(pairs, fmt.Sprintf("sess:{%d}%d", slot, i), "v")
	}
	return pairs
}
