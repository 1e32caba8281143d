package ndjson

import (
	"strings"
	"testing"
	"time"
)

// wantRecords compares what a text gives with the beginning of each wanted record or error.
func wantRecords(t *testing.T, escapes Escapes, text string, want ...string) {
	t.Helper()
	got := readRecordsWith(Options{Escapes: escapes}, text)
	same := len(got) == len(want)
	for i := range got {
		same = same && (got[i] == want[i] || strings.HasPrefix(want[i], "error: ") && strings.HasPrefix(got[i], want[i]))
	}
	if !same {
		t.Errorf("%q with the escapes %q: got %q, want %q", text, escapes, got, want)
	}
}

func TestI3_TheTextFormatOfPostgreSQLIsDecodedOrRefused(t *testing.T) {
	const header = "key\tvalue\tttl_ms\n"
	const ambiguous = "error: line 2: the backslash in"
	for row, want := range map[string]string{
		"a\tone\\ntwo\t0\n":        "a=one\ntwo",
		"a\\tb\tC:\\\\new\t\n":     "a\tb=C:\\new",
		"a\t\"quoted\"\t\\N\n":     `a="quoted"`,
		"a\t\\\\N\t60000\n":        `a=\N+1m0s`,
		"a\t\\N\t\\N\n":            `error: line 2: "value" is NULL`,
		"a\t\\\\x6869\t\\N\n":      "error: line 2: the value \"\\\\x6869\" looks like PostgreSQL's bytea",
		"a\t\"x\\\\\"y\"\t\\N\n":   `a="x\"y"`,
		"a\t\"open\\nclosed\"\t\n": "a=\"open\nclosed\"",
	} {
		wantRecords(t, PostgresEscapes, header+row, want)
		if got := readRecords(header + row); len(got) != 1 || !strings.HasPrefix(got[0], "error: line 2: ") {
			t.Errorf("%q without a choice: %q", row, got)
		}
	}
	// It is a question about the whole file, so no later row is read.
	wantRecords(t, "", header+"a\tC:\\new\t\nb\t2\t\n", ambiguous)
	wantRecords(t, "", "key,value\na,\\N\n", ambiguous)
	wantRecords(t, NoEscapes, header+"a\tC:\\new\t\nb\t\\N\t\nc\t\\x68\t\n", `a=C:\new`, `b=\N`, `c=\x68`)
	wantRecords(t, "", header+"a\tC:\\Users\\new\t\n", `a=C:\Users\new`)
	wantRecords(t, "", "key,value\na,C:\\new\nb,\"\\N\"\n", `a=C:\new`, `b=\N`)
	wantRecords(t, PostgresEscapes, header+"a\tC:\\Users\t\n", "error: line 2: \"C:\\\\Users\" has an unknown escape sequence")
	wantRecords(t, PostgresEscapes, "key\tvalue\tvalue_base64\na\t\\N\taG\\nk=\n", "a=hi")
	wantRecords(t, PostgresEscapes, `{"key":"a","value":"b"}`, "error: --escapes postgres needs a table")
	wantRecords(t, "", "key,value\na,\\x6869\n", "error: line 2: the value")
}

func TestTheTimesOfPostgreSQLAreRead(t *testing.T) {
	want := time.Date(2030, 3, 4, 5, 6, 7, 0, time.UTC)
	for _, text := range []string{
		"2030-03-04T05:06:07Z", "2030-03-04 05:06:07+00", "2030-03-04 00:06:07-05", "2030-03-04 10:36:07+05:30",
		"2030-03-04 06:06:07.000+0100",
	} {
		got, err := NewReader(strings.NewReader("key,value,expires\na,1," + text + "\n")).Next()
		if err != nil || !got.Expires.Equal(want) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	wantRecords(t, "", "key,value,expires\na,1,2030-03-04 05:06:07\n", "error: line 2: expires is not an RFC 3339 time")
}

func TestI3_ATableThatWouldLoseSomethingIsRefused(t *testing.T) {
	wantRecords(t, "", "key,value,ttl_ms\nq/3,7\nq/4,25", "q/3=7", "error: line 3: the file ends after 2 of the row's 3 cells")
	wantRecords(t, "", "key,value,ttl_ms\nq/4,25,", "q/4=25")
	for _, name := range []string{"ttl", "TTL (s)", "ttlSeconds", "cache_ttl", "pttl", "expires_at", "Expiry Date", "valid_until", "time to live"} {
		wantRecords(t, "", "key,value,"+name+"\na,1,5\n", "error: line 1: the column")
	}
	wantRecords(t, "", "key,value,bottles,throttled\na,1,5,no\n", "a=1")
	wantRecords(t, "", "key,value,ttl_ms,ttl_days\na,1,60000,0\n", "a=1+1m0s")
	wantRecords(t, "", "key,value\na,1\nTotal,1\n", "a=1", `error: line 3: the row "Total" looks like the totals`)
	wantRecords(t, "", "key,value\na,1\n\"Total\",1\ntotal,2\nTotal,a word\n", "a=1", "Total=1", "total=2", "Total=a word")
}

func TestADatabaseMayBeWrittenAsPandasDoes(t *testing.T) {
	wantRecords(t, "", "key,value,db\na,1,0.0\nb,2,0.5\n", "a=1", "error: line 3: ")
	wantRecords(t, "", `{"key":"a","value":"1","db":0.0}`, "a=1")
}

func TestAnEtcdDumpMayHaveSortedFields(t *testing.T) {
	const rest = `"header":{"revision":9},"kvs":[{"create_revision":2,"key":"YQ==","value":"Yg=="}]`
	wantRecords(t, "", `{"count":1,`+rest+"}\n", "a=b")
	wantRecords(t, "", `{"count":2,`+rest+`,"more":true}`, "a=b", "error: line 1: the etcd dump has only 1 of 2 keys")
	wantRecords(t, "", `{"count":2,"header":{}}`, "error: line 1: the etcd dump has 0 records but should have 2")
}
