package ndjson

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

const (
	etcdHeader = `{"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":9,"raft_term":2}`
	etcdKey    = `{"key":"YQ==","create_revision":2,"mod_revision":9,"version":8,"value":"Yg=="}`
)

// What other stores' tools write is read as it is.
func TestDumpsOfOtherStores(t *testing.T) {
	for name, tc := range map[string]struct{ dump, want string }{
		"etcd": {etcdHeader + `,"kvs":[` + etcdKey + `,{"key":"/wA=","create_revision":4,"mod_revision":4,"version":1}],"count":2}` + "\n", "a=b \xff\x00="},
		"etcd, indented": {strings.NewReplacer("{", "{\n ", ",", ",\n ", "[", "[\n ", ":", ": ", "}", "\n}").
			Replace(etcdHeader + `,"kvs":[` + etcdKey + `],"count":1}`), "a=b"},
		"etcd without keys": {etcdHeader + "}\n", ""},
		"etcd, empty first": {etcdHeader + `,"kvs":[{"key":"eA=="},{"key":"eQ=="},` + etcdKey + `],"count":3}`, "x= y= a=b"},
		"two of etcd":       {strings.Repeat(etcdHeader+`,"kvs":[`+etcdKey+`],"count":1}`+"\n", 2), "a=b a=b"},
		"Consul": {"[\n\t{\n\t\t\"key\": \"a/\",\n\t\t\"flags\": 0,\n\t\t\"value\": \"\"\n\t},\n\t{\n\t\t\"key\": \"a/b\",\n\t\t\"flags\": 0,\n\t\t\"value\": \"/wA=\",\n\t\t\"namespace\": \"default\",\n\t\t\"partition\": \"default\"\n\t}\n]\n",
			"a/= a/b=\xff\x00"},
		"redis-dump": {`{"db":0,"key":"a","ttl":-1,"type":"string","value":"b","size":1}` + "\n" + `{"db":0,"key":"c","ttl":79,"type":"string","value":"d","size":1}` + "\n",
			"a=b c=d+1m19s"},
	} {
		if got := strings.Join(readRecords(tc.dump), " "); got != tc.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// What a dump does not tell, or has no place here, is refused.
func TestDumpsWithWhatHasNoPlace(t *testing.T) {
	for text, want := range map[string]string{
		etcdHeader + `,"kvs":[{"key":"YQ==","value":"Yg==","lease":7587869085458466050}],"count":1}`: "the key has a lease",
		etcdHeader + `,"kvs":[` + etcdKey + `],"count":2}`:                                           "the etcd dump has 1 record but should have 2",
		etcdHeader + `,"kvs":[` + etcdKey:                                                            "the file ends inside the JSON array",
		`{"key":"a","flags":0,"value":"plain text"}`:                                                 `"flags" marks a Consul record, but "value" is not base64`,
		`{"key":"a","flags":42,"value":""}`:                                                          "has the flags 42",
		`{"key":"a","flags":0,"value":"","ttl_ms":5}`:                                                `"flags" marks a Consul record, which cannot have the field "ttl_ms"`,
		`{"db":0,"key":"a","ttl":-1,"type":"ReJSON-RL","value":{"f":"v"},"size":2}`:                  `"value" is not a string`,
		`{"db":16,"key":"a","ttl":-1,"type":"string","value":"b","size":1}`:                          "is not a database",
		`{"db":0,"key":"a","ttl":-2,"type":"none","value":"","size":0}`:                              "expired or was deleted",
		`{"key":"a","value":"b","ttl":60}`:                                                           `unknown field "ttl"`,
		`{"key":"a","value":"b","size":1}`:                                                           `unknown field "size"`,
	} {
		if got := readRecords(text); len(got) == 0 || !strings.HasPrefix(got[len(got)-1], "error: ") || !strings.Contains(got[len(got)-1], want) {
			t.Errorf("%s: %q", text, got)
		}
	}
	// An unknown type of Redis goes in as JSON, as the way out says.
	_, err := parseRecord([]byte(`{"db":0,"key":"a","ttl":-1,"type":"ReJSON-RL","value":{"f":"v"},"size":2}`))
	if told := (*textfile.Error)(nil); !errors.As(err, &told) || !strings.Contains(told.Fix, "jq -c '.value |= tostring'") {
		t.Error(err)
	}
	if r, err := parseRecord([]byte(`{"db":0,"key":"a","ttl":-1,"type":"hash","value":"{\"f\":\"v\"}","size":2}`)); err != nil || string(r.Value) != `{"f":"v"}` {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestIncompleteEtcdDumpsAreRefusedBeforeTheImport(t *testing.T) {
	for tail, want := range map[string]string{
		`,"kvs":[` + etcdKey + `],"more":true,"count":7}`: "1 of 7 keys",
		`,"kvs":[{"key":"YQ=="}],"count":1}`:              "--keys-only",
		`x,"kvs":[` + etcdKey + `],"count":1}`:            "the beginning of the etcd dump is damaged",
		`,"count":4}`:                                     "has 0 records but should have 4",
		`,"kvs":[` + etcdKey + `,`:                        "truncated",
		`,"kvs":[` + etcdKey + `],"cou`:                   "the file ends",
		`,"kvs":[{"key":"eA==","lease":7}],"count":1}`:    `key "x": the key has a lease`,
	} {
		if _, err := CheckWhole(t.Context(), strings.NewReader(etcdHeader+tail), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", tail, err, want)
		}
	}
}

func TestATruncatedConsulDumpIsRefusedBeforeTheImport(t *testing.T) {
	const entry = `{"key":"a","flags":0,"value":"Yg=="}`
	const whole = "[\n" + entry + ",\n" + entry + "\n]"
	for size := 1; size <= len(whole); size++ {
		_, err := CheckWhole(t.Context(), strings.NewReader(whole[:size]), Options{})
		if refused := err != nil && strings.Contains(err.Error(), "the file ends"); refused != (size < len(whole)) {
			t.Errorf("%q: %v", whole[:size], err)
		}
	}
	// The import itself stops at a bad record, as it does in any other input.
	for _, text := range []string{whole, "[" + entry + `,{"key":"b"}]`} {
		if _, err := CheckWhole(t.Context(), strings.NewReader(text), Options{}); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestRecordsThatWaitForAValueAreLimited(t *testing.T) {
	const keyOnly = `{"key":"YQ=="}`
	d := etcdDump{heldBytes: maxHeld - heldOverhead - 1}
	if err := d.add(1, []byte(keyOnly)); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if err := d.add(1, []byte(keyOnly)); err == nil || !strings.Contains(err.Error(), "--keys-only") {
		t.Errorf("past the limit: %v", err)
	}
	d = etcdDump{heldBytes: maxHeld}
	if err := errors.Join(d.add(1, []byte(etcdKey)), d.add(1, []byte(keyOnly))); err != nil {
		t.Errorf("a large dump with a value: %v", err)
	}
}

func TestRedisDumpKeepsTTLsAndBinaryValues(t *testing.T) {
	for fields, want := range map[string]string{
		`"ttl":0,"value":"v","size":1`:                                   "k=v+500ms",
		`"ttl":-2,"value":"v","size":1`:                                  `error: line 1: key "k": the key expired or was deleted`,
		`"value":"/wA=\n","size":2`:                                      "k=\xff\x00",
		`"value":"w6k=\n","size":1`:                                      "k=é",      // size counts characters
		`"value":"YWJj\n","size":5`:                                      "k=YWJj\n", // the application stored base64
		`"value":"edited","size":1`:                                      "k=edited",
		`"value":"YWJj\n","size":4`:                                      `error: line 1: key "k": the value looks like base64`,
		`"value":"` + strings.Repeat("YWJj", 15) + `\neA==\n","size":46`: "k=" + strings.Repeat("abc", 15) + "x",
	} {
		got := strings.Join(readRecords(`{"db":0,"key":"k","type":"string",`+fields+`}`), " ")
		if got != want && !(strings.HasPrefix(want, "error") && strings.HasPrefix(got, want)) {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

// The count of a dump that was made with --min-mod-rev includes the keys that the filter has left out.
func TestAFilteredEtcdDumpIsPartial(t *testing.T) {
	for tail, accepted := range map[string]bool{
		`,"kvs":[` + etcdKey + `],"count":7}`:                 true,
		`,"count":7}`:                                         true,
		`,"kvs":[` + etcdKey + `,` + etcdKey + `],"count":1}`: false,
	} {
		if _, err := CheckWhole(t.Context(), strings.NewReader(etcdHeader+tail), Options{AllowPartial: true}); (err == nil) != accepted {
			t.Errorf("%s: got %v", tail, err)
		}
	}
}
