package manual

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const ellipsis = "..."

// Check returns an error unless the block with the given name shows output.
func Check(name, output string) error {
	if dir := os.Getenv("RECORD_OUTPUT"); dir != "" {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(output), 0o600); err != nil {
			return err
		}
	}
	blocks, err := Blocks()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(blocks, func(b Block) bool { return b.Name == name })
	if i < 0 {
		return fmt.Errorf("no page has a block after <!-- output: %s -->; the command printed:\n%s", name, output)
	}
	if err := Compare(blocks[i].Text, output); err != nil {
		return fmt.Errorf("%s, block %s: %w\nThe command printed:\n%s", blocks[i].Page, name, err, output)
	}
	return nil
}

// Compare returns an error if shown and printed differ in more than the parts that vary between runs.
func Compare(shown, printed string) error {
	printedLines := linesOf(printed)
	matched := make([]bool, len(printedLines))
	excerpt := false
	compared := 0
	for _, line := range linesOf(shown) {
		if line == ellipsis {
			excerpt = true
			continue
		}
		if strings.Trim(line, ". ") != "" { // dots alone would match any output
			compared++
		}
		pattern := patternOf(line)
		found := false
		for i, candidate := range printedLines {
			if pattern.MatchString(stableParts(candidate)) {
				matched[i] = true
				found = true
			}
		}
		if !found {
			return fmt.Errorf("the command did not print the line %q", line)
		}
	}
	if compared == 0 {
		return errors.New("the block shows no output")
	}
	if i := slices.Index(matched, false); i >= 0 && !excerpt {
		return fmt.Errorf("the block lacks the line %q; add it, or a line with three dots", printedLines[i])
	}
	return nil
}

// linesOf returns the lines that are not empty, with single spaces between their words.
func linesOf(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

func patternOf(line string) *regexp.Regexp {
	parts := strings.Split(line, ellipsis)
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(stableParts(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$")
}

// varying lists what differs between runs. The more specific patterns come first.
var varying = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(^|[ "'=(])/[^ "':,;)]+`), "${1}PATH"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?`), "TIME"},
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{8,}\b`), "0"},
	{regexp.MustCompile(`\b\d+(\.\d+)? ?([KMGT]i)?B\b`), "SIZE"},
	{regexp.MustCompile(`\b(\d+(\.\d+)?(ns|µs|us|ms|s|m|h|d))+\b|\b\d+(\.\d+)? (µs|ms|s)\b`), "DURATION"},
	{regexp.MustCompile(`\d+(,\d{3})*(\.\d+)?`), "0"},
}

func stableParts(line string) string {
	for _, v := range varying {
		line = v.pattern.ReplaceAllString(line, v.replacement)
	}
	return line
}
