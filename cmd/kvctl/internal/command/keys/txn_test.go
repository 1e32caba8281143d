package keys

import (
	"reflect"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// Both forms mean the same.
func TestTxnForms(t *testing.T) {
	text := `# a comment
if:
  version {a}/v = 17   # and another
  version {a}/v != 1
  version {a}/v < 18
  version {a}/v > 16
  value {a}/s = "a b\x00\xff"
  value {a}/s != ''
  value {a}/s > 'a # "b'
  absent {a}/x
  present {a}/v
then:
  put {a}/p value --ttl 30s --prev
  put {a}/p -- --keep-ttl
  put "{a}/\x00\xff" ""
  del {a}/d --prev
  add {a}/n -5
  get {a}/n
  expire {a}/n 1m
  persist {a}/n
else:
  get {a}/s
`
	asJSON := ` {
"if": [
  {"key": "{a}/v", "version": 17},
  {"key": "{a}/v", "is": "!=", "version": 1},
  {"key": "{a}/v", "is": "<", "version": 18},
  {"key": "{a}/v", "is": ">", "version": 16},
  {"key": "{a}/s", "is": "=", "value_hex": "61206200ff"},
  {"key": "{a}/s", "is": "!=", "value": ""},
  {"key": "{a}/s", "is": ">", "value": "a # \"b"},
  {"key": "{a}/x", "absent": true},
  {"key": "{a}/v", "present": true}],
"then": [
  {"op": "put", "key": "{a}/p", "value": "value", "ttl": "30s", "prev": true},
  {"op": "put", "key": "{a}/p", "value": "--", "keep_ttl": true},
  {"op": "put", "key_base64": "e2F9LwD/", "value_base64": ""},
  {"op": "del", "key": "{a}/d", "prev": true},
  {"op": "add", "key": "{a}/n", "by": -5},
  {"op": "get", "key": "{a}/n"},
  {"op": "expire", "key_hex": "7b617d2f6e", "ttl": "1m"},
  {"op": "persist", "key": "{a}/n"}],
"else": [{"op": "get", "key": "{a}/s"}]}`
	a, err := parseTxnText(output.Coding{}, text)
	if err != nil {
		t.Fatal(err)
	}
	b, err := parseTxnJSON([]byte(asJSON))
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(a, b) {
		t.Errorf("%+v\n%+v", a, b)
	}
	if len(a.If) != 9 || len(a.Then) != 8 || len(a.Else) != 1 {
		t.Errorf("%+v", a)
	}
	want := client.OpPut("{a}/\x00\xff", []byte{})
	if !reflect.DeepEqual(clientOp(a.Then[2]), want) {
		t.Errorf("%+v, want %+v", clientOp(a.Then[2]), want)
	}
	if a, err = parseTxnText(output.Coding{Hex: true}, "put 00ff 0a"); err != nil || !reflect.DeepEqual(clientOp(a.Then[0]), client.OpPut("\x00\xff", []byte("\n"))) {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestTxnRangeForms(t *testing.T) {
	for _, tc := range []struct {
		hex, json string
		want      kvjson.Range
	}{
		{"empty ff", `"prefix_base64": "/w==", "empty": true`, kvjson.Range{Prefix: "\xff"}},
		{"empty --from 61 --to ''", `"from": "a", "empty": true`, kvjson.Range{From: "a"}},
		{"unchanged '' T", `"prefix": "", "unchanged": "T"`, kvjson.Range{Unchanged: new("T")}},
		{"unchanged --from 61 --to 62 T", `"from_hex": "61", "to": "b", "unchanged": "T"`, kvjson.Range{From: "a", To: "b", Unchanged: new("T")}},
	} {
		want := []kvjson.Compare{{Range: &tc.want}}
		if got, err := parseTxnText(output.Coding{Hex: true}, "if:\n"+tc.hex); err != nil || !reflect.DeepEqual(got.If, want) {
			t.Errorf("%s: %+v, %v", tc.hex, got, err)
		}
		if got, err := parseTxnJSON([]byte(`{"if": [{` + tc.json + `}]}`)); err != nil || !reflect.DeepEqual(got.If, want) {
			t.Errorf("%s: %+v, %v", tc.json, got, err)
		}
	}
}

// Text from web pages has spaces of other kinds.
func TestTxnWordsAfterNoBreakSpaces(t *testing.T) {
	a, err := parseTxnText(output.Coding{}, "put\u00a0\"a\"\u00a0'b'")
	if err != nil || !reflect.DeepEqual(clientOp(a.Then[0]), client.OpPut("a", []byte("b"))) {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestBadTxns(t *testing.T) {
	for text, want := range map[string]string{
		"put a":                       "line 1: expected: put KEY VALUE",
		"put a b c":                   "expected: put",
		"put a b --ttl":               "expected: put",
		"put a b --ttl x":             "not a duration",
		"put a b --ttl -1s":           "not positive",
		"put a b --ttl 1s --keep-ttl": "cannot be combined",
		"\n\nfrob a":                  `line 3: unknown operation "frob"`,
		"absent a":                    `unknown operation "absent"`,
		"del a b":                     "expected: del",
		"add a x":                     "not a 64-bit integer",
		"add a 9223372036854775808":   "not a 64-bit integer",
		"get a --prev":                "expected: get",
		"expire a":                    "expected: expire",
		"if:\nput a b":                "line 2: unknown comparison \"put\"",
		"if:\nempty my dir/":          "expected: empty",
		"if:\nempty --from=a":         "expected: empty",
		"if:\nempty --prefix":         "expected: empty",
		"if:\nunchanged":              "expected: unchanged",
		"if:\nunchanged a":            "expected: unchanged",
		"if:\nunchanged a ''":         "needs the position",
		"if:\nversion a 5":            "expected: version",
		"if:\nversion a = x":          "not a valid version",
		"if:\nvalue a ~ x":            `"~" is not one of = != < >`,
		`put a "b`:                    "is not closed",
		`put a 'b`:                    "is not closed",
		`put a "b"c`:                  "must be followed by a space",
		`put a "\q"`:                  "escape",
		"put a \"b\n\"":               `write a line break as \n`,
		"get a\nput a f\xfcr":         "line 2: not UTF-8: byte fc",
		"put \"a\"ü b":                "must be followed by a space, not 'ü'",
	} {
		if _, err := parseTxnText(output.Coding{}, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	for text, want := range map[string]string{
		`{"then": [{"op": "put", "key": "a"}]}`:                `operation 1 of "then": put needs "value"`,
		`{"then": [{"op": "put", "value": "a"}]}`:              `"key" is missing`,
		`{"then": [{"op": "get", "key": "a", "value": "b"}]}`:  `get does not accept "value"`,
		`{"then": [{"op": "get", "key": "a", "ttl": "1s"}]}`:   `get does not accept "ttl"`,
		`{"then": [{"op": "add", "key": "a"}]}`:                `add needs "by"`,
		`{"then": [{"op": "add", "key": "a", "by": 1.5}]}`:     `operation 1 of "then": "by" is a JSON number 1.5, but must be a 64-bit integer`,
		`{"then": [{"op": "get", "key": 1}]}`:                  `operation 1 of "then": "key" is a JSON number, but must be a string`,
		`{"then": [{"op": "put", "key": "a", "value": true}]}`: `operation 1 of "then": "value" is a JSON bool, but must be a string`,
		`{"then": {}}`:      `"then" is a JSON object, but must be an array`,
		`{"then": ["get"]}`: `operation 1 of "then": it is a JSON string, but must be an object`,
		`[]`:                "the transaction is a JSON array, but must be an object",
		`{"then": [{"op": "expire", "key": "a"}]}`:                `expire needs "ttl"`,
		`{"then": [{"op": "del", "key": "a", "keep_ttl": true}]}`: `del does not accept "keep_ttl"`,
		`{"else": [{"op": "nop", "key": "a"}]}`:                   `operation 1 of "else": unknown operation "nop"`,
		`{"then": [{"op": "get", "key": "a", "key_hex": "00"}]}`:  "key and key_hex cannot be combined",
		`{"then": [{"op": "get", "key_hex": "0"}]}`:               "key_hex: ",
		`{"then": [{"op": "get", "key": "a", "Key": "b"}]}`:       `unknown field "Key"`,
		`{"then": [{"op": "get", "key": "a", "key": "b"}]}`:       `duplicate field "key"`,
		`{"than": []}`:    "than",
		`{"then": []} {}`: "more than one",
		`{"then": [`:      "is not closed",
		`{"then": [{"op": "get", "key": "` + "\xff" + `"}]}`:   "not UTF-8",
		`{"if": [{"key": "a"}]}`:                               `comparison 1 of "if": a comparison needs exactly one of`,
		`{"if": [{"key": "a", "version": 1, "absent": true}]}`: "a comparison needs exactly one of",
		`{"if": [{"key": "a", "version": -1}]}`:                "version",
		`{"if": [{"key": "a", "absent": true, "is": "="}]}`:    `do not accept "is"`,
		`{"if": [{"key": "a", "value": "1", "is": ">="}]}`:     `">=" is not one of`,
	} {
		if _, err := parseTxnJSON([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// A value that reads like a word of kvctl's is told from it.
func TestTxnValuesAreNoWords(t *testing.T) {
	get := kvjson.Op{Name: "get"}
	for value, want := range map[string]string{"OK": `"OK"`, "(none)": `"(none)"`, "ok": "ok", "": ""} {
		if got := resultText(output.Coding{}, get, client.OpResult{Found: true, Value: []byte(value)}); got != want {
			t.Errorf("%q is shown as %s, want %s", value, got, want)
		}
		prev := client.OpResult{Found: true, Previous: &client.Item{Value: []byte(value)}}
		if got := resultText(output.Coding{}, kvjson.Op{Name: "put", Previous: true}, prev); got != want {
			t.Errorf("%q is shown as %s, want %s", value, got, want)
		}
	}
	if got := resultText(output.Coding{}, get, client.OpResult{}); got != "(none)" {
		t.Error(got)
	}
}
