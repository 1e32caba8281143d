package ndjson

import (
	"strings"
	"testing"
)

func TestCollectionsAreReadOrRefused(t *testing.T) {
	for fields, want := range map[string]string{
		`"db":3,"ttl":9,"type":"hash","value":{"f":"v"},"size":2`: `{"db":3,"key":"k","hash":[["f","v"]],"ttl_ms":9000}`,
		`"type":"zset","value":[["a",1.0],["b","+inf"]]`:          `"zset":[["a",1],["b","inf"]]`,
		`"type":"list","value":["a","a"]`:                         `"list":["a","a"]`,
		`"type":"set","value":["a","a"]`:                          "repeats an earlier one",
		`"type":"set","value":[]`:                                 "has no elements",
		`"zset":[["a","nan"]]`:                                    "is not [member, score]",
		`"hash":[["f"]]`:                                          "is not [field, value]",
		`"list":[1]`:                                              "is not a string",
		`"list":[{"base64":"!"}]`:                                 "is not a string",
		`"list":null`:                                             "must be an array",
		`"stream":[["0-0","f","v"]]`:                              "is not [ID",
		`"list":["a"],"value":"v"`:                                "exactly one",
		`"value":"v","more":true`:                                 "exactly one",
		`"list":["a"],"last_id":"1-0"`:                            "belong to a stream",
		`"list":["a"],"offset":-1`:                                "not a number of elements",
	} {
		var got string
		if r, err := NewReader(strings.NewReader(`{"key":"k",` + fields + `}`)).Next(); err != nil {
			got = err.Error()
		} else {
			got = string(appendLine(nil, r))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}
