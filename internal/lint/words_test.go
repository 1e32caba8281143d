package lint

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// oldWords were this project's own names for things that have a common one. They are
// looked for in identifiers, comments and strings, also with an ending.
var oldWords = map[string]string{
	"tenure": "leadership", "reign": "leadership", "undertaker": "what it does", "electorate": "voterSet",
	"hushed": "muted", "farewell": "SendTimeoutNow", "silences": "stall",
	"birth": "create", "newborn": "created", "unborn": "notCreatable", "rebirth": "create again",
	"condemn": "quarantine", "barred": "retiredOrQuarantined", "trickle": "reserveLimiter",
	"asker": "readIndexClient", "confirmer": "ReadIndex round", "parcel": "item", "sift": "filter", "tamper": "Intercept",
	"doorway": "portmux", "knock": "preface", "enrol": "join", "mates": "other members", "goodbye": "leave",
	"shortage": "quota", "unasked": "notice", "strand": "scanSource or sequence", "cede": "handRest",
	"mischief": "faults", "aftermath": "final checks", "judge": "checker", "vandal": "what it does",
	"thief": "what it does", "scribbler": "what it does", "bender": "what it does", "nudge": "notify",
	"withhold": "refuseForSpace", "abdicate": "forceTransfer", "wedge": "stuckFollower", "needless": "notNeeded",
	"flaw": "problem", "patience": "timeout", "anew": "again",
}

// keptWords are released: Go names, metrics, and what JSON has.
var keptWords = regexp.MustCompile(`\bringfort_\w+|json:"\w+|"judged"|"aftermath"`)

var wordPattern = func() *regexp.Regexp {
	words := make([]string, 0, len(oldWords))
	for w := range oldWords {
		words = append(words, w)
	}
	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) })
	one := strings.Join(words, "|")
	// Beginnings of words: of a sentence's, and of a name's behind a small letter.
	return regexp.MustCompile(`(?i:\b|_)(?i:(` + one + `))(?:[A-Z_0-9]|(?i:s|d|ed|es|ing)?\b)|[a-z0-9](` + title(one) + `)(?:[A-Z_0-9]|(?:s|d|ed|es|ing)?(?:[A-Z]|\b))`)
}()

func title(words string) string {
	list := strings.Split(words, "|")
	for i, w := range list {
		list[i] = strings.ToUpper(w[:1]) + w[1:]
	}
	return strings.Join(list, "|")
}

func oldWordsOf(f *file) (messages []string) {
	if generated(f) || f.dir() == "internal/lint" {
		return nil
	}
	words := slices.Collect(maps.Keys(oldWords))
	for i, line := range strings.Split(string(f.src), "\n") {
		// The pattern is slow, and few lines can match it.
		if lower := strings.ToLower(line); !slices.ContainsFunc(words, func(w string) bool { return strings.Contains(lower, w) }) {
			continue
		}
		line = keptWords.ReplaceAllString(line, "")
		for _, m := range wordPattern.FindAllStringSubmatch(line, -1) {
			word := strings.ToLower(m[1] + m[2])
			messages = append(messages, fmt.Sprintf("%s:%d: %q: say %q", f.path, i+1, word, oldWords[word]))
		}
	}
	return messages
}

func TestOldWordsStayAway(t *testing.T) {
	check(t, oldWordsOf)
	checkSnippets(t, oldWordsOf, []snippet{
		{"good", "a/a.go", "package a\n\n// A judgement of leadership.\nvar strandless = 1\n", 0},
		{"comment", "a/a.go", "package a\n\n// Strands are judged.\nvar a = 1\n", 2},
		{"names", "a/a.go", "package a\n\nvar tenure, newTenure, tenureOf, endTenures = 1, 2, 3, 4\n", 4},
		{"metrics", "a/a.go", "package a\n\nvar a = \"ringfort_disk_silences_total of the silences\"\n", 1},
	})
}
