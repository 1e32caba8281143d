package ndjson

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// readRecords shows what a text gives: records as key=value, +TTL behind those that
// have one, and the errors between them.
func readRecords(text string) []string { return readRecordsWith(Options{}, text) }

func readRecordsWith(opts Options, text string) (all []string) {
	r := NewReader(iotest.HalfReader(strings.NewReader(text)))
	r.opts = opts
	for {
		record, err := r.Next()
		switch {
		case err == io.EOF:
			return all
		case err != nil:
			all = append(all, "error: "+err.Error())
			if bad, cut := (*LineError)(nil), (*IncompleteError)(nil); !errors.As(err, &bad) && !errors.As(err, &cut) {
				return all
			}
		case record.TTL > 0:
			all = append(all, fmt.Sprintf("%s=%s+%v", record.Key, record.Value, record.TTL))
		default:
			all = append(all, record.Key+"="+string(record.Value))
		}
	}
}

// However records are written, they are the same.
func TestEveryFormGivesTheSameRecords(t *testing.T) {
	want := []string{"a=1+1m0s", `b=x, "y"`, "c=two\nlines"}
	for name, text := range map[string]string{
		"lines": `{"key":"a","value":"1","ttl_ms":60000}
{"key":"b","value":"x, \"y\""}
{"key":"c","value":"two\nlines"}
`,
		"commas at line ends, none at the last": `{"key":"a","value":"1","ttl_ms":60000},
{"key":"b","value":"x, \"y\"","ttl_ms":-1} ,
{"key":"c","value":"two\nlines","ttl_ms":0}`,
		"one line": `{"key":"a","value":"1","ttl_ms":60000.0} {"key":"b","value":"x, \"y\""}{"key":"c","value":"two\nlines","ttl_ms":null}`,
		"array":    `[{"key":"a","value":"1","ttl_ms":6e4},{"key":"b","value":"x, \"y\""},{"key":"c","value":"two\nlines"}]`,
		"indented array": "[\r\n  {\r\n    \"key\": \"a\",\r\n    \"value\": \"1\",\r\n    \"ttl_ms\": 60000\r\n  },\r\n" +
			"  {\r\n    \"key\": \"b\", \"value\": \"x, \\\"y\\\"\"\r\n  },\r\n  {\"key\": \"c\",\r\n\"value\": \"two\\nlines\"}\r\n]\r\n",
		"files put together": "{\"key\":\"a\",\"value\":\"1\",\"ttl_ms\":60000}\n\ufeff{\"key\":\"b\",\"value\":\"x, \\\"y\\\"\"}\r\n\ufeff{\"key\":\"c\",\"value\":\"two\\nlines\"}\n",
		"several arrays": `[{"key":"a","value":"1","ttl_ms":60000}]
[{"key":"b","value":"x, \"y\""},{"key":"c","value":"two\nlines"}]`,
		"brace on its own line": "{\n\"key\":\"a\",\n\"value\":\"1\",\n\"ttl_ms\":60000\n}\n{\n\"key\":\"b\",\n\"value\":\"x, \\\"y\\\"\"\n}\n{\n\"key\":\"c\",\n\"value\":\"two\\nlines\"\n}\n",
		"CSV":                   "key,value,ttl_ms\na,1,60000\nb,\"x, \"\"y\"\"\",\nc,\"two\nlines\",-1\n",
		"CSV of Windows":        "key,value,ttl_ms\r\na,1,60000.0\r\nb,\"x, \"\"y\"\"\",\r\nc,\"two\nlines\",0\r\n",
		"semicolons":            "Key;Value;TTL ms\na;1;60000\nb;\"x, \"\"y\"\"\";\nc;\"two\nlines\";\n",
		"tabs":                  "ttl_ms\tKEY\tVALUE\n6.0000E+04\ta\t1\n\tb\tx, \"y\"\n\tc\t\"two\nlines\"",
		"title, empty rows":     "My keys,,\n,,\n   \nkey,value,ttl_ms,\na,1,60000,\n,,,\nb,\"x, \"\"y\"\"\",,\n\nc,\"two\nlines\",,\n,,,\n",
		"comments above":        "# Exported: today\n# by me\nkey,value,ttl_ms\na,1,60000\nb,\"x, \"\"y\"\"\",\nc,\"two\nlines\",\n",
		"separator for Excel":   "sep=;\nkey;value;ttl_ms\na;1;60000\nb;\"x, \"\"y\"\"\";\nc;\"two\nlines\";\n",
		"all in quotes":         "\"key\",\"value\",\"ttl_ms\"\n\"a\",\"1\",\"60000\"\n\"b\",\"x, \"\"y\"\"\",\"\"\n\"c\",\"two\nlines\",\"\"\n",
		"spaces after commas":   "key, value, ttl_ms\na, 1, 60000\nb, \"x, \"\"y\"\"\",\nc, \"two\nlines\", \n",
		"pandas":                ",key,value,ttl_ms\n0,a,1,60000.0\n1,b,\"x, \"\"y\"\"\",\n2,c,\"two\nlines\",\n",
		"pandas, JSON":          "{\"key\":\"a\",\"value\":\"1\",\"ttl_ms\":60000.0}\n{\"key\":\"b\",\"value\":\"x, \\\"y\\\"\",\"ttl_ms\":null}\n{\"key\":\"c\",\"value\":\"two\\nlines\",\"ttl_ms\":null}\n",
		"base64 columns":        "key,key_base64,value,value_base64,ttl_ms\na,,1,,60000\n,Yg==,,\"eCwgInki\",\nc,,\"two\nlines\",,\n",
	} {
		if got := readRecords(text); fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// A table gives the bytes that are there.
func TestCellsAreTakenAsTheyAre(t *testing.T) {
	for text, want := range map[string]string{
		"key,value\r\na,\"x\r\ny\"\r\n":       "a=x\r\ny",
		"key,value\ra,\"x\ry\r\n\"\r":         "a=x\ry\r\n",
		"key,value\n\" \",\n":                 " =",
		"key,value\na, b \n":                  "a= b ",
		"key,value\na,5\" disk\n":             `a=5" disk`,
		"key,value\na,\n":                     "a=",
		"key,value\na,\"\"\n":                 "a=",
		"key,value\na,\"\"\"\"\n":             `a="`,
		"key\tvalue\na\t{\"b\":\"c\", \"d\"}": `a={"b":"c", "d"}`,
		"key,value_base64\na,/wA=\n":          "a=\xff\x00",
	} {
		if got := readRecords(text); len(got) != 1 || got[0] != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// I3: what is not a record is refused in its line, and what follows is read.
func TestI3_BadRecordsCostNoOther(t *testing.T) {
	const good, after = `{"key":"a","value":"1"}`, "a=1"
	for text, want := range map[string][]string{
		"x\ny\n" + good:                              {`error: line 1: not a record: expected a JSON object, but the line starts with "x"`, "error: line 2: not a record", after},
		"<!DOCTYPE html><html lang=en>\n" + good:     {`error: line 1: not a record: expected a JSON object, but the line starts with "<!DOCTYPE html><html lang=en>"`, after},
		"key,value\nb,2\n\ufeffkey,value\na,1\n":     {"b=2", "error: line 3: the header is repeated", after},
		good + " x\n" + good:                         {after, "error: line 1: not a record", after},
		`{"key":"b","value":"` + "\n" + good:         {"error: line 1: a line ends inside a string", after},
		`{"key":"b",` + "\n" + good:                  {"error: line 1: the JSON object is not closed", after},
		`{"key":` + "\n" + good:                      {"error: line 1: the JSON object is not closed", after},
		`{"key":"b","value":"2"` + "\n" + good:       {"error: line 1: the JSON object is not closed", after},
		"{\n\"key\":\"b\",\n\"value\":2}\n" + good:   {"error: line 1: not a record: \"value\" is not a string", after},
		`{"key":"b"}}` + "\n" + good:                 {`error: line 1: "value" is missing`, "error: line 1: not a record", after},
		strings.Repeat("[", 100) + "\n" + good + "]": {"error: line 1: not a record", after},
		strings.Repeat(`{"a":`, 100) + "\n" + good:   {"error: line 1: not a record: objects or arrays are nested", after},
		good + "\n" + good[:10]:                      {after, "error: line 2: the file ends in the middle of a record"},
		"[" + good + ",\n" + good + "\n":             {after, after, "error: line 3: the file ends inside the JSON array that starts on line 1"},
		"[" + good + ",\n" + "5]\n":                  {after, "error: line 2: not a record"},
		"key,value\na,\"x\" y\na,1\n":                {"error: line 2: unexpected text after a closing quote", after},
		"key,value\na,1,2\na,1\n":                    {"error: line 2: the row has 3 cells, but the header has 2", after},
		"key,value\nb\na,1\n":                        {"error: line 2: the row has 1 cells, but the header has 2", after},
		"key,value\r\n\r,2\ra,1\r":                   {"error: line 3: the key is empty", after},
		"x\r" + good:                                 {"error: line 1: not a record", after},
		"key,value,expires\nb,2,soon\na,1,\n":        {"error: line 2: expires is not an RFC 3339 time", after},
		"key,value\n,2\na,1\n":                       {"error: line 2: the key is empty", after},
		"key,value\na,1\nb,\"2\nc,3\n":               {after, "error: line 3: the quote that opens on line 3 is not closed"},
		"key,value\nb,J\xfcrgen\na,1\n":              {"error: line 2: not UTF-8: byte fc", after},
		"key;value;ttl_ms\nb;2;1.000\na;1;\n":        {"error: line 2: ttl_ms is not a plain integer", after},
		"key;value;ttl_ms\nb;2;8.64E+07\na;1;\n":     {"error: line 2: ttl_ms is not a plain integer", after},
		"key,value,ttl\xe9ms\na,1,5\n":               {"error: in or above the header on line 1: not UTF-8"},
		"key,value,Value\na,1,2\n":                   {`error: line 1: two columns are named "value"`},
		"id,name\na,1\n":                             {"error: line 1: not a record", "error: line 2: not a record"},
		"a,1\nkey,value\na,1\n":                      {"error: line 1: not a record", "error: line 2: not a record", "error: line 3: not a record"},
	} {
		got := readRecords(text)
		same := len(got) == len(want)
		for i := range got {
			same = same && strings.HasPrefix(got[i], want[i])
		}
		if !same {
			t.Errorf("%.60q: %q", text, got)
		}
	}
}

// A message has the way out of its cause.
func TestFaultsHaveAWayOut(t *testing.T) {
	for text, want := range map[string]string{
		`{"key":"a","value":42}`:                                "jq -c '.value |= tostring' FILE | kvctl import -",
		`{"key":"a","value":{"b":1}}`:                           "jq -c '.value |= tostring' FILE | kvctl import -",
		`{"key":"a","value":null}`:                              `jq -c '.value //= ""' FILE`,
		`{"key":"a","value":"1","ttl_ms":"5"}`:                  "jq -c '.ttl_ms |= tonumber' FILE",
		`{"key":"a","value":"1","ttl_ms":-2}`:                   "omit ttl_ms",
		`{"key":"a","value":"1","version":5,"expires":"2026-"}`: "use kvctl export to create input",
		`{"key":"a","value":"f` + "\xfc" + `r"}`:                `--encoding windows-1252`,
		"id,name\n1,x\n":                                        "docs/develop/import.md",
	} {
		_, err := NewReader(strings.NewReader(text)).Next()
		var told *textfile.Error
		if !errors.As(err, &told) || !strings.Contains(told.Fix, want) {
			t.Errorf("%s: %v: %+v", text, err, told)
		}
	}
	// Where the next line is better, no other form is proposed.
	var told *textfile.Error
	if _, err := NewReader(strings.NewReader("// exported\n{\"key\":\"a\",\"value\":\"1\"}\n")).Next(); !errors.As(err, &told) || told.Fix != "" {
		t.Errorf("%v: %+v", err, told)
	}
}

// The reader hands out a record before there is more.
func TestRecordsAreNotHeldBack(t *testing.T) {
	for _, text := range []string{"{\"key\":\"a\",\"value\":\"1\"}\n", "key,value\na,1\n"} {
		from, to := io.Pipe()
		go func() { _, _ = io.WriteString(to, text) }() // and nothing more, and no end
		got, err := NewReader(from).Next()
		if err != nil || got.Key != "a" {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
		from.Close()
	}
}

func TestNotices(t *testing.T) {
	var told []string
	r := NewReader(strings.NewReader("key,value,Remarks,\na,1,x,"))
	r.Notice = func(text string) { told = append(told, text) }
	if got, err := r.Next(); err != nil || got.Key != "a" || got.TTL != time.Duration(0) {
		t.Errorf("%+v, %v", got, err)
	}
	if len(told) != 2 || !strings.Contains(told[0], `ignoring the column "Remarks"`) || !strings.Contains(told[1], "does not end with a newline") {
		t.Errorf("%q", told)
	}
}

func TestCellsOfARowAreBounded(t *testing.T) {
	got := readRecords("key,value\na,1" + strings.Repeat(",", 1<<17) + "\nb,2\n")
	if len(got) != 2 || !strings.Contains(got[0], "line 2: the row has more than") || got[1] != "b=2" {
		t.Errorf("%q", got)
	}
}

// failingOnce reports an error at one position, and then continues as if nothing had happened.
type failingOnce struct {
	before, after io.Reader
	err           error
}

func (f *failingOnce) Read(p []byte) (int, error) {
	if n, err := f.before.Read(p); err != io.EOF {
		return n, err
	}
	if err := f.err; err != nil {
		f.err = nil
		return 0, err
	}
	return f.after.Read(p)
}

func TestI3_NoReadErrorIsDropped(t *testing.T) {
	failure := errors.New("input/output error")
	opts := options()
	opts.SkipBad = true
	for _, text := range []string{a + mark + a, "title\r\nkey,value\r\na,\"1\"\r\n", strings.Repeat(`{"a":`, 40) + "\n" + a} {
		for at := range len(text) + 1 {
			input := func() io.Reader {
				return &failingOnce{strings.NewReader(text[:at]), strings.NewReader(text[at:]), failure}
			}
			if _, err := Load(t.Context(), input(), newStore(), opts); !errors.Is(err, failure) {
				t.Errorf("an import that failed after %q returned %v", text[:at], err)
			}
			if _, err := CheckWhole(t.Context(), input(), opts); !errors.Is(err, failure) {
				t.Errorf("a check that failed after %q returned %v", text[:at], err)
			}
		}
	}
}
