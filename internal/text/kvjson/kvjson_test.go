package kvjson

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
)

// The tests of kvctl txn cover the messages for malformed transactions.
func TestTheStructureIsBounded(t *testing.T) {
	if _, err := ParseTxn([]byte(strings.Repeat("[", 1<<20)), 10); err == nil || !strings.Contains(err.Error(), "nested") {
		t.Errorf("deep nesting: %v", err)
	}
	const get = `{"op": "get", "key": "a"}`
	text := []byte(`{"then": [` + get + "," + get + "," + get + `]}`)
	if txn, err := ParseTxn(text, 3); err != nil || len(txn.Then) != 3 {
		t.Errorf("at the limit: %+v, %v", txn, err)
	}
	if _, err := ParseTxn(text, 2); !errors.Is(err, ErrTooLong) {
		t.Errorf("over the limit: %v", err)
	}
}

func TestTextIsNeverRepaired(t *testing.T) {
	for _, key := range []string{"\xff", `\ud800`, `\udc00\ud800`} {
		if txn, err := ParseTxn([]byte(`{"then": [{"op": "get", "key": "`+key+`"}]}`), 10); err == nil {
			t.Errorf("%q was read as %+v", key, txn)
		}
	}
}

func TestResultsHaveTheMembersOfTheirOperation(t *testing.T) {
	expires := time.Date(2030, 1, 2, 4, 4, 5, 600000, time.FixedZone("", 3600))
	for _, tc := range []struct {
		coding  Coding
		op      Op
		outcome Outcome
		want    string
	}{
		{Text, Op{Name: "put", Key: "k"}, Outcome{Found: true, Version: 7}, `{"op":"put","key":"k"}`},
		{Text, Op{Name: "add", Key: "\xff"}, Outcome{}, `{"op":"add","key_base64":"/w==","number":0}`},
		{Text, Op{Name: "get", Key: "k"}, Outcome{}, `{"op":"get","key":"k","found":false}`},
		{Text, Op{Name: "get", Key: "k"}, Outcome{Found: true, Version: 7}, `{"op":"get","key":"k","found":true,"value":"","version":7,"expires":null}`},
		{Hex, Op{Name: "get", Key: "k"}, Outcome{Found: true, Value: []byte("v"), Version: 7, Expires: expires},
			`{"op":"get","key_hex":"6b","found":true,"value_hex":"76","version":7,"expires":"2030-01-02T03:04:05.0006Z"}`},
		{Text, Op{Name: "persist", Key: "k"}, Outcome{Found: true}, `{"op":"persist","key":"k","found":true}`},
		{Text, Op{Name: "put", Key: "k"}, Outcome{WriteVersion: 9}, `{"op":"put","key":"k","version":9}`},
		{Text, Op{Name: "expire", Key: "k"}, Outcome{WriteVersion: 9}, `{"op":"expire","key":"k","found":false}`},
		{Text, Op{Name: "get", Key: "k"}, Outcome{WriteVersion: 9}, `{"op":"get","key":"k","found":false}`},
		{Text, Op{Name: "del", Key: "k", Previous: true}, Outcome{}, `{"op":"del","key":"k","previous":null}`},
		{Base64, Op{Name: "put", Key: "k", Previous: true}, Outcome{PreviousValue: []byte("v"), PreviousVersion: 3},
			`{"op":"put","key_base64":"aw==","previous":{"value_base64":"dg==","version":3}}`},
	} {
		if got, err := json.Marshal(tc.coding.Result(tc.op, tc.outcome)); err != nil || string(got) != tc.want {
			t.Errorf("got %s, %v\nwant %s", got, err, tc.want)
		}
	}
}

func TestATTLMayBeANumberOfSeconds(t *testing.T) {
	for ttl, want := range map[string]time.Duration{`30`: 30 * time.Second, `0.5`: time.Second / 2, `"1m"`: time.Minute, `null`: 0} {
		txn, err := ParseTxn([]byte(`{"then": [{"op": "put", "key": "a", "value": "", "ttl": `+ttl+`}]}`), 10)
		if err != nil || txn.Then[0].TTL != want {
			t.Errorf("%s: %+v, %v", ttl, txn, err)
		}
	}
}

func TestErrorsSayWhereTheyAre(t *testing.T) {
	const get = `{"op": "get", "key": "é"}`
	for text, want := range map[string]string{
		`{"else": [` + get + `, {"op": "add", "key": "a", "by": "1"}]}`: `operation 2 of "else": "by" is a JSON string, but must be a 64-bit integer`,
		`{"then": [` + get + `, {"op": "get", "kee": "a"}]}`:            `operation 2 of "then": json: unknown field "kee"`,
		`{"then": [{"op": "expire", "key": "a", "ttl": true}]}`:         `operation 1 of "then": "ttl" is a JSON bool`,
		`{"then": [{"op": "expire", "key": "a", "ttl": 0}]}`:            `operation 1 of "then": ttl: 0s is not positive`,
		`{"if": [{"key": "a", "version": "1"}]}`:                        `comparison 1 of "if": "version" is a JSON string`,
		"{\"then\": [\n" + get + ",]}":                                  `line 2, column 27: invalid character ']'`,
		`{'then': []}`:                                                  `line 1, column 2: invalid character '\''`,
	} {
		if _, err := ParseTxn([]byte(text), 10); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestATransactionThatIsCutAnywhereIsNotClosed(t *testing.T) {
	const whole = `{"if": [], "then": [{"op": "add", "key": "\u0061", "by": -1}, {"op": "get", "key": "b"}], "cross_slot": true}`
	for end := range len(whole) {
		if _, err := ParseTxn([]byte(whole[:end]), 10); err == nil || !strings.Contains(err.Error(), "is not closed") {
			t.Errorf("%s: %v", whole[:end], err)
		}
	}
}

func TestNothingMayFollowATransaction(t *testing.T) {
	for _, rest := range []string{",", " :", ", ", "]", "}", `"`, "{", "1"} {
		if _, err := ParseTxn([]byte(`{"then": [{"op": "get", "key": "a"}]}`+rest), 10); err == nil {
			t.Errorf("%q was accepted", rest)
		}
	}
}

func TestCountElements(t *testing.T) {
	for text, want := range map[string]int{
		`{"if": [{"key": "a", "absent": true}], "then": [{}, null, 1], "cross_slot": true}`: 4,
		`{"then": [{"value": "\"},{},{\\"}, {}]}`:                                           2,
	} {
		if got := CountElements([]byte(text)); got != want {
			t.Errorf("%s: got %d, want %d", text, got, want)
		}
	}
}

func TestMalformedRangesAreRefused(t *testing.T) {
	for compare, want := range map[string]string{
		`"empty": true`:                                "needs either prefix",
		`"prefix": null, "empty": true`:                "needs either prefix",
		`"prefix": "a", "to": "b", "empty": true`:      "needs either prefix",
		`"key": "a", "empty": true`:                    "accepts only",
		`"prefix": "a", "empty": true, "is": "!="`:     "accepts only",
		`"prefix": "a", "empty": false`:                "exactly one of",
		`"from": "a", "empty": true, "unchanged": "p"`: "exactly one of",
		`"prefix": "a", "unchanged": ""`:               "needs the position",
		`"prefix": "a", "unchanged": true`:             `: "unchanged" is a JSON bool`,
		`"from": "b", "to": "a", "empty": true`:        "must sort before",
		`"from": "a", "to_hex": "6", "empty": true`:    "to_hex: ",
	} {
		if _, err := ParseTxn([]byte(`{"if": [{`+compare+`}]}`), 10); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", compare, err, want)
		}
	}
}
