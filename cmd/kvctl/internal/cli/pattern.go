package cli

import (
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

// noteNoExport is for an export whose PREFIX no key has: it may have been meant as the
// file to write.
func noteNoExport(out *output.Printer, f exportFlags, prefix string) {
	switch {
	case f.file == "" && filepath.Ext(prefix) != "":
		out.Note("no key starts with %q; to write to a file, run: kvctl export --file %s", prefix, prefix)
	case strings.Contains(prefix, "*"):
		keyspace.NotePattern(out, f.Coding, []string{prefix}, "omit PREFIX to select all keys")
	default:
		out.Note("no key starts with %q; omit PREFIX to select all keys, and use --file to write to a file", prefix)
	}
}

// warnLiteralPrefixes warns about the prefixes of a role that look like a list or a pattern.
// They are valid, because keys may contain any byte.
func warnLiteralPrefixes(out *output.Printer, flag string, prefixes []string) {
	for _, prefix := range prefixes {
		switch before, _, wildcard := strings.Cut(prefix, "*"); {
		case strings.ContainsAny(prefix, ", "):
			out.Note("warning: %s %q is one literal prefix; repeat %[1]s to give several", flag, prefix)
		case wildcard && before == "":
			out.Note("warning: %s %q is a literal prefix, not a pattern; use %[1]s-all for all keys", flag, prefix)
		case wildcard:
			out.Note("warning: %s %q is a literal prefix, not a pattern; did you mean %q?", flag, prefix, before)
		}
	}
}
