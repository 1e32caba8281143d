package glob

import (
	"strings"
	"testing"
)

func TestPatterns(t *testing.T) {
	for _, tc := range []struct {
		pattern          Pattern
		prefix           string
		matches, differs []string
	}{
		{"*", "", []string{"a", "*"}, nil},
		{"user:*:name", "user:", []string{"user::name", "user:1:name:name"}, []string{"user:1:names", "user:name"}},
		{"h?llo", "h", []string{"hello", "h\xffllo"}, []string{"hllo", "heello"}},
		{"h[ae]y", "h", []string{"hay", "hey"}, []string{"hiy", "hy"}},
		{"[^c-a]", "", []string{"d"}, []string{"a", "b", "c"}},
		{`a\*\`, `a*\`, []string{`a*\`}, []string{`ab\`}},
		{`[\]]`, "", []string{"]"}, []string{`\`}},
		{"[ab", "", []string{"b"}, []string{"[ab"}},
		{"", "", nil, []string{"a"}},
		// A matcher that backtracks to every star would never finish this one.
		{Pattern(strings.Repeat("a*", 100) + "b"), "a", nil, []string{strings.Repeat("a", 1000)}},
	} {
		if from := tc.pattern.Prefix(); from != tc.prefix {
			t.Errorf("%q has the prefix %q, want %q", tc.pattern, from, tc.prefix)
		}
		for want, keys := range map[bool][]string{true: tc.matches, false: tc.differs} {
			for _, key := range keys {
				if tc.pattern.Matches(key) != want {
					t.Errorf("%q matches %q: want %t", tc.pattern, key, want)
				}
			}
		}
	}
}
