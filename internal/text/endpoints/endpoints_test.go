package endpoints

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for list, want := range map[string]string{
		"a:1":                         "a:1",
		"kv://a:1,b:2":                "a:1 b:2",
		" a:1 , b:2,a:1 ":             "a:1 b:2",
		"a:1 b:2\n":                   "a:1 b:2",
		"a:1/":                        "a:1",
		"kv://[::1]:7/":               "[::1]:7",
		"a:1,b:2,":                    "a:1 b:2",
		"http://a:1/,http://b:2":      "a:1 b:2",
		"a":                           "a:7401",
		"http://a,10.0.0.1,[fe80::1]": "a:7401 10.0.0.1:7401 [fe80::1]:7401",
	} {
		if got, err := Parse(list); err != nil || strings.Join(got, " ") != want {
			t.Errorf("Parse(%q) = %v, %v", list, got, err)
		}
	}
	for list, want := range map[string]string{
		"":             "no node address given",
		"kv://":        `"kv://": expected host:port`,
		",":            "empty address before a comma",
		"a:1,,b:2":     "empty address before a comma",
		"a:":           `"a:": port "" must be between 1 and 65535`,
		"a:0":          `port "0"`,
		"a:65536/":     `"a:65536/": port "65536"`,
		"a:http":       `port "http"`,
		":7":           `":7": expected host:port`,
		"::1:7":        "in brackets",
		"a:1/x":        `port "1/x"`,
		"a/x":          "expected host:port",
		`"a:1"`:        "expected host:port",
		"https://a:1":  "remove https:// from the address",
		"a:x,b:1,c:0":  `"c:0"`,
		"not a target": `"target": expected host:port`,
		"u@a:1":        "expected host:port",
		"kv://a:1,:99": `":99"`,
	} {
		if got, err := Parse(list); err == nil || got != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, %v; want %s", list, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"kv://a:1,b:2", "[::1]:7", "http://a/", ",", "a:1,a:1/ b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		all, err := Parse(list)
		if (err == nil) != (len(all) > 0) {
			t.Fatalf("%v, %v", all, err)
		}
		if err != nil {
			return
		}
		if again, err := Parse("kv://" + strings.Join(all, ",")); err != nil || strings.Join(again, ",") != strings.Join(all, ",") {
			t.Fatalf("%q gives %q, which gives %q, %v", list, all, again, err)
		}
	})
}
