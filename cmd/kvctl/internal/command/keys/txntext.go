package keys

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// parseTxnText reads the form for people.
func parseTxnText(c output.Coding, text string) (kvjson.Txn, error) {
	var t kvjson.Txn
	section := "then:"
	number := 0
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	for line := range strings.Lines(text) {
		number++
		words, err := wordsOf(strings.TrimSuffix(line, "\n"))
		if err == nil && len(words) > 0 {
			if is := words[0]; len(words) == 1 && (is == "if:" || is == "then:" || is == "else:") {
				section = is
				continue
			}
			err = addLine(&t, c, section, words)
		}
		if err != nil {
			return t, fmt.Errorf("line %d: %w", number, err)
		}
	}
	return t, nil
}

func addLine(t *kvjson.Txn, c output.Coding, section string, words []string) error {
	if section == "if:" {
		compare, err := compareOf(c, words)
		t.If = append(t.If, compare)
		return err
	}
	op, err := operationOf(c, words)
	if section == "then:" {
		t.Then = append(t.Then, op)
	} else {
		t.Else = append(t.Else, op)
	}
	return err
}

// wordsOf refuses what is no text: a program that reads the value as text would fail.
func wordsOf(line string) ([]string, error) {
	if err := textfile.Check([]byte(line)); err != nil {
		return nil, err
	}
	return splitWords(line)
}

// splitWords splits a line as a shell would: "…" has Go's escapes, '…' none, and #
// at the begin of a word begins a comment.
func splitWords(line string) (words []string, err error) {
	for {
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		if line == "" || line[0] == '#' {
			return words, nil
		}
		var word string
		switch line[0] {
		case '"':
			quoted, err := strconv.QuotedPrefix(line)
			if err != nil {
				return nil, errors.New(`a double-quoted word is not closed or has an invalid Go escape; write a line break as \n`)
			}
			if word, err = strconv.Unquote(quoted); err != nil {
				return nil, fmt.Errorf("%s: %w", quoted, err)
			}
			line = line[len(quoted):]
		case '\'':
			var closed bool
			if word, line, closed = strings.Cut(line[1:], "'"); !closed {
				return nil, errors.New("a single-quoted word is not closed")
			}
		default:
			end := strings.IndexFunc(line, unicode.IsSpace)
			if end < 0 {
				end = len(line)
			}
			word, line = line[:end], line[end:]
			words = append(words, word)
			continue
		}
		if next, _ := utf8.DecodeRuneInString(line); line != "" && !unicode.IsSpace(next) {
			return nil, fmt.Errorf("a quoted word must be followed by a space, not %q", next)
		}
		words = append(words, word)
	}
}

// forms says how the lines of a transaction look.
var forms = map[string]string{
	"version": "version KEY = N, or != < >", "value": "value KEY = VALUE, or != < >",
	"absent": "absent KEY", "present": "present KEY",
	"empty":     "empty PREFIX, or empty --from KEY --to KEY",
	"unchanged": "unchanged PREFIX TOKEN, or unchanged --from KEY --to KEY TOKEN",
	"put":       "put KEY VALUE [--ttl D | --keep-ttl] [--prev]", "del": "del KEY [--prev]", "add": "add KEY N",
	"get": "get KEY", "expire": "expire KEY D", "persist": "persist KEY",
}

func badForm(name string) error { return fmt.Errorf("expected: %s", forms[name]) }

func compareOf(c output.Coding, words []string) (none kvjson.Compare, err error) {
	name, args := words[0], words[1:]
	want := map[string]int{"absent": 1, "present": 1, "version": 3, "value": 3}[name]
	switch {
	case name == "empty" || name == "unchanged":
		return rangeOf(c, name, args)
	case want == 0:
		return none, fmt.Errorf("unknown comparison %q; use version, value, absent, present, empty or unchanged", name)
	case len(args) != want:
		return none, badForm(name)
	}
	var spec kvjson.Compare
	if spec.Key, err = c.Decode("KEY", args[0]); err != nil {
		return none, err
	}
	switch name {
	case "absent":
		spec.Absent = true
	case "present":
		spec.Present = true
	case "version":
		n, err := strconv.ParseUint(args[2], 10, 64)
		if err != nil {
			return none, fmt.Errorf("%q is not a valid version", args[2])
		}
		spec.Is, spec.Version = args[1], &n
	case "value":
		value, err := c.Decode("VALUE", args[2])
		if err != nil {
			return none, err
		}
		spec.Is, spec.Value = args[1], &value
	}
	return spec.Checked()
}

func rangeOf(c output.Coding, name string, args []string) (none kvjson.Compare, err error) {
	var r kvjson.Range
	if last := len(args) - 1; name == "unchanged" && last >= 0 {
		args, r.Unchanged = args[:last], &args[last]
	}
	switch {
	case len(args) == 1 && !strings.HasPrefix(args[0], "--"): // a stray flag would be an empty prefix
		r.Prefix, err = c.Decode("PREFIX", args[0])
	case len(args) == 4 && args[0] == "--from" && args[2] == "--to":
		if r.From, err = c.Decode("--from", args[1]); err == nil {
			r.To, err = c.Decode("--to", args[3])
		}
	default:
		err = badForm(name)
	}
	if err != nil {
		return none, err
	}
	return r.Checked()
}

func operationOf(c output.Coding, words []string) (none kvjson.Op, err error) {
	spec := kvjson.OpSpec{Name: words[0]}
	args, err := takeFlags(&spec, words[1:])
	if err != nil {
		return none, err
	}
	want := map[string]int{"put": 2, "del": 1, "add": 2, "get": 1, "expire": 2, "persist": 1}[spec.Name]
	switch {
	case want == 0:
		return none, kvjson.UnknownOp(spec.Name)
	case len(args) != want:
		return none, badForm(spec.Name)
	}
	if spec.Key, err = c.Decode("KEY", args[0]); err != nil {
		return none, err
	}
	switch spec.Name {
	case "put":
		value, err := c.Decode("VALUE", args[1])
		if err != nil {
			return none, err
		}
		spec.Value = &value
	case "add":
		n, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil {
			return none, fmt.Errorf("%q is not a 64-bit integer", args[1])
		}
		spec.By = &n
	case "expire":
		spec.TTL = args[1]
	}
	return spec.Checked()
}

// takeFlags takes the flags out of the words of put and del.
func takeFlags(s *kvjson.OpSpec, words []string) (args []string, err error) {
	if s.Name != "put" && s.Name != "del" {
		return words, nil
	}
	for i := 0; i < len(words); i++ {
		// A key or value may begin with --; flags stand behind them.
		flag := words[i]
		if i < map[string]int{"put": 2, "del": 1}[s.Name] {
			args = append(args, flag)
			continue
		}
		switch {
		case flag == "--prev":
			s.Previous = true
		case flag == "--keep-ttl":
			s.KeepTTL = true
		case flag == "--ttl" && i+1 < len(words):
			i++
			s.TTL = words[i]
		default:
			return nil, badForm(s.Name)
		}
	}
	return args, nil
}
