package lint

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	invariantsPage = "docs/internals/invariants.md"
	prefixesPage   = "internal/lint/testdata/rule-prefixes.md"
)

var (
	// pageRule matches the definition of a property on the invariants page.
	pageRule = regexp.MustCompile(`(?m)^- \*\*([A-Z]+\d+)\.`)
	// prefixRow matches a row of the table of prefixes: the prefix, a subject, and the packages.
	prefixRow = regexp.MustCompile(`(?m)^\| ([A-Z]{1,3}) \|[^|]+\|([^|]*)\|$`)
	// commentRule matches a list item or a paragraph of a comment that begins with a rule's ID.
	commentRule = regexp.MustCompile(`(?m)^(?: *- |Rule |)([A-Z]{1,3}\d{1,2}[a-z]?)(?::|, in | \(see (?:package (\w+))?| [A-Z])`)
	idPrefix    = regexp.MustCompile(`^[A-Z]+`)
)

// statedRule is a rule in a comment. "S1 (see package transport): ..." gives a package's own part in a
// rule that another package defines.
type statedRule struct {
	id  string
	see string // the name of that other package, or "" in a definition
}

// statedRules returns the rules in a file's package comment, or anywhere in a doc.go.
func statedRules(f *file) (rules []statedRule) {
	for _, comment := range f.ast.Comments {
		if comment != f.ast.Doc && path.Base(f.path) != "doc.go" {
			continue
		}
		for _, m := range commentRule.FindAllStringSubmatch(comment.Text(), -1) {
			rules = append(rules, statedRule{id: m[1], see: m[2]})
		}
	}
	return rules
}

// readPrefixes returns the packages that may state the rules of each prefix.
func readPrefixes(table string) (packages map[string][]string, messages []string) {
	packages = map[string][]string{}
	for _, row := range prefixRow.FindAllStringSubmatch(table, -1) {
		prefix := row[1]
		if _, taken := packages[prefix]; taken {
			messages = append(messages, fmt.Sprintf("%s: the prefix %s has two rows: choose a free one", prefixesPage, prefix))
		}
		packages[prefix] = nil
		for _, m := range codeSpan.FindAllStringSubmatch(row[2], -1) {
			packages[prefix] = append(packages[prefix], m[1])
		}
	}
	return packages, messages
}

// ambiguousRules reports each ID that is defined twice. A package may repeat a property of the page in its
// own words. Only a reader can tell that from a new rule with a taken ID, so the table must name the package.
func ambiguousRules(page, prefixes string, files []*file) []string {
	packages, messages := readPrefixes(prefixes)
	definedIn := map[string]string{}
	define := func(id, place string) {
		if first := definedIn[id]; first != "" {
			messages = append(messages, fmt.Sprintf("%s: %s is already defined in %s: take the next free number", place, id, first))
		}
		definedIn[id] = place
	}
	for _, m := range pageRule.FindAllStringSubmatch(page, -1) {
		define(m[1], invariantsPage)
		if _, listed := packages[idPrefix.FindString(m[1])]; !listed {
			messages = append(messages, fmt.Sprintf("%s has no row for %s", prefixesPage, m[1]))
		}
	}
	for _, f := range files {
		for _, rule := range statedRules(f) {
			if !slices.Contains(packages[idPrefix.FindString(rule.id)], f.dir()) {
				messages = append(messages, fmt.Sprintf("%s: states the rule %s, but %s does not list the package for "+
					"that prefix: add it if the subject is the same, or else choose a free prefix", f.path, rule.id, prefixesPage))
			}
			if rule.see == "" && definedIn[rule.id] != invariantsPage {
				define(rule.id, f.path)
			}
		}
	}
	return append(messages, wrongReferences(files, definedIn)...)
}

// wrongReferences reports each rule that refers to a package that does not define it.
func wrongReferences(files []*file, definedIn map[string]string) (messages []string) {
	for _, f := range files {
		for _, rule := range statedRules(f) {
			if rule.see != "" && path.Base(path.Dir(definedIn[rule.id])) != rule.see {
				messages = append(messages, fmt.Sprintf("%s: package %s does not define %s: name the one that does", f.path, rule.see, rule.id))
			}
		}
	}
	return messages
}

func TestARuleIDIsDefinedOnce(t *testing.T) {
	page, err := os.ReadFile("../../" + invariantsPage)
	if err != nil {
		t.Fatal(err)
	}
	prefixes, err := os.ReadFile("../../" + prefixesPage)
	if err != nil {
		t.Fatal(err)
	}
	files := filesOfAllModules(t)
	for _, message := range ambiguousRules(string(page), string(prefixes), files) {
		t.Error(message)
	}
	stated := 0
	for _, f := range files {
		stated += len(statedRules(f))
	}
	if defined := len(pageRule.FindAll(page, -1)); defined < 11 || stated < 300 {
		t.Errorf("found %d properties on the page and %d rules in comments: the lint would pass on anything", defined, stated)
	}
}

func TestAmbiguousRulesAreFound(t *testing.T) {
	// One text serves as both the page and the table of prefixes.
	const page = "- **SN1.** A rule.\n| SN | Snapshots | `a` |\n| K | Keys | `a`, `b` |\n"
	for _, tc := range []struct {
		name, morePage, a, b string
		wrong                int
	}{
		{"different IDs", "", "  - K1: a rule.", "  - K2 A rule.", 0},
		{"a listed package repeats a rule", "", "  - SN1: the same.", "", 0},
		{"citations", "", "  - K1: a rule.", "  - K1 and SN1 are elsewhere.\nSee SN1: it applies.", 0},
		{"two packages", "", "  - K1 A rule.", "K1: another.", 1},
		{"a part in another package's rule", "", "  - K1: a rule.", "  - K1 (see package a): a part.", 0},
		{"a reference to the wrong package", "", "  - K1: a rule.", "  - K1 (see package c): a part.", 1},
		{"a reference to a lost rule", "", "", "  - K1 (see package a): a part.", 1},
		{"twice in one package", "", "  - K1: a rule.\n  - K1: another.", "", 1},
		{"another package takes an ID of the page", "", "", "  - SN1 Another rule.", 1},
		{"an unknown prefix in a package", "", "Rule Z1: a rule.", "", 1},
		{"an unknown prefix on the page", "- **Z1.** A rule.\n", "", "", 1},
		{"twice on the page", "- **SN1.** Another.\n", "", "", 1},
		{"a prefix with two subjects", "| SN | Sentinel | `b` |\n", "", "", 1},
	} {
		var files []*file
		for dir, comment := range map[string]string{"a": tc.a, "b": tc.b} {
			src := "// Package p is.\n//\n// " + strings.ReplaceAll(comment, "\n", "\n// ") + "\npackage p\n"
			f, err := parse(dir+"/doc.go", []byte(src))
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		if got := ambiguousRules(page+tc.morePage, page+tc.morePage, files); len(got) != tc.wrong {
			t.Errorf("%s: got %d messages, want %d: %q", tc.name, len(got), tc.wrong, got)
		}
	}
}
