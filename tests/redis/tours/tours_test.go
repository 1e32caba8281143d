package tours

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/manual"
)

const root = "../../.."

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestTheREADME(t *testing.T) {
	t.Parallel()
	tour, _, _ := strings.Cut(readFile(t, "README.md"), "\n## ")
	newUser(t, 21310).follow(stepsOf(tour))
}

func TestTheTutorial(t *testing.T) {
	t.Parallel()
	steps := stepsOf(readFile(t, "docs/start.md"))
	// The page on monitoring explains the status in the two situations that the tutorial reaches.
	statusBlocks := []string{"monitoring-status-healthy", "monitoring-status-node-down"}
	for i, s := range steps {
		if s.command == "kvctl cluster status" {
			steps[i].block = statusBlocks[0]
			statusBlocks = statusBlocks[1:]
		}
	}
	if len(statusBlocks) > 0 {
		t.Errorf("no step of the tutorial prints %v", statusBlocks)
	}
	newUser(t, 21320).follow(steps)
}

// suggestion matches the commands and the console's address in the output of make cluster.
var suggestion = regexp.MustCompile(`(?m)^(?:console|http|redis|etcd|Try:|Stop:|) +((?:bin/kvctl|curl|redis-cli|etcdctl|make|http:).*?)(?:  .*)?$`)

func TestTheOutputOfMakeCluster(t *testing.T) {
	t.Parallel()
	u := newUser(t, 21330)
	var steps []step
	for _, match := range suggestion.FindAllStringSubmatch(u.must("make cluster"), -1) {
		for command := range strings.SplitSeq(match[1], " && ") {
			steps = append(steps, step{command: command})
		}
	}
	u.follow(steps)
}

// step is a shell command, or the address of a page of the console.
type step struct {
	command string
	prints  string // from a text block after the command
	block   string // the name of a block on another page that shows the output too
}

// compare returns an error unless the manual shows this output for the step, or shows none.
func (s step) compare(output string) error {
	if s.prints != "" {
		err := manual.Compare(s.prints, output)
		if err != nil {
			return fmt.Errorf("%s: %w\nThe command printed:\n%s", s.command, err, output)
		}
	}
	if s.block != "" {
		return manual.Check(s.block, output)
	}
	return nil
}

var (
	stepSource = regexp.MustCompile("(?s)```(sh|text)\n(.*?)```|<(http://\\S+)>")
	comment    = regexp.MustCompile(` +# .*`)
)

func stepsOf(page string) (steps []step) {
	for _, match := range stepSource.FindAllStringSubmatch(page, -1) {
		switch block := strings.TrimSpace(match[2]); match[1] {
		case "sh":
			for line := range strings.SplitSeq(comment.ReplaceAllString(block, ""), "\n") {
				steps = append(steps, step{command: strings.TrimSpace(line)})
			}
		case "text":
			steps[len(steps)-1].prints = block
		default:
			steps = append(steps, step{command: match[3]})
		}
	}
	return steps
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + "/" + name)
	harness.Check(t, err)
	return string(text)
}
