package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var (
	inline = regexp.MustCompile("`[^`]+`")
	verb   = regexp.MustCompile(`^[a-z-]+$`)
)

// words are those of a command line up to the end of the command: a comment, a pipe, the
// next command, or the end of the text that it stands in.
var words = regexp.MustCompile(`[|;#&<>()\x60…,]|"(?:[^"\\]|\\.)*"|'[^']*'|[^\s"'|;#&<>()\x60…,]+`)

// Every command that the documentation shows exists, with its flags.
func TestTheDocumentationShowsRealCommands(t *testing.T) {
	var pages []string
	err := filepath.WalkDir("../../../../docs", func(name string, _ fs.DirEntry, err error) error {
		if filepath.Base(name) == "design" { // the notes also discuss commands that were rejected
			return fs.SkipDir
		}
		if filepath.Base(name) == "node_modules" {
			return fs.SkipDir
		}
		if filepath.Ext(name) == ".md" {
			pages = append(pages, name)
		}
		return err
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	checked := 0
	for _, page := range append(pages, "../../../../README.md") {
		raw, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		fenced := false
		for n, line := range strings.Split(string(raw), "\n") {
			if strings.HasPrefix(strings.TrimSpace(line), "```") {
				fenced = !fenced
			}
			if !fenced {
				line = strings.Join(inline.FindAllString(line, -1), " ")
			}
			for _, rest := range strings.Split(line, "kvctl ")[1:] {
				args := commandWords(rest)
				if len(args) == 0 || !verb.MatchString(args[0]) {
					continue
				}
				if problem := commandProblem(args); problem != "" {
					t.Errorf("%s:%d: kvctl %s: %s", filepath.Base(page), n+1, strings.Join(args, " "), problem)
				}
				checked++
			}
		}
	}
	if checked < 50 {
		t.Errorf("only %d commands were found", checked)
	}
}

func commandWords(line string) (args []string) {
	for _, w := range words.FindAllString(line, -1) {
		if strings.ContainsAny(w[:1], "|;#&<>()`…,") {
			break
		}
		args = append(args, strings.Trim(w, `"'`))
	}
	return args
}

// commandProblem is what does not exist of a command line; empty if all does.
func commandProblem(args []string) string {
	root := commandTree("")
	cmd, _, err := root.Find(args)
	if err != nil || cmd == root && !strings.HasPrefix(args[0], "-") {
		return "there is no such command"
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.Flags())
	flags.AddFlagSet(cmd.InheritedFlags())
	for _, w := range args {
		name, isLong := strings.CutPrefix(w, "--")
		name, _, _ = strings.Cut(name, "=")
		if w == "--" {
			break
		}
		if isLong && name != "help" && flags.Lookup(name) == nil {
			return "it has no flag --" + name
		}
		if !isLong && len(w) == 2 && w[0] == '-' && w != "-h" && flags.ShorthandLookup(w[1:]) == nil && (w[1] < '0' || w[1] > '9') {
			return "it has no flag " + w
		}
	}
	return ""
}
