package keys

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// Keys that are not text are shown in base64, not with U+FFFD for what is lost.
func TestKeysInJSON(t *testing.T) {
	var out bytes.Buffer
	p := &output.Printer{Stdout: &out, Format: "json"}
	for key, want := range map[string]string{
		"é":        `"key": "é"`,
		"\xff\x00": `"key_base64": "/wA="`,
	} {
		for what, show := range map[string]func() error{
			"get": func() error {
				return printItem(p, output.Coding{}, client.Item{Key: key, Value: []byte("v")}, client.Token{})
			},
			"put": func() error {
				return printWritten(p, output.Coding{}, written{key: key, version: 1, session: client.NewSession()})
			},
		} {
			out.Reset()
			if err := show(); err != nil || !strings.Contains(out.String(), want) || strings.Count(out.String(), `"key`) != 1 {
				t.Errorf("%s %q: %s, %v", what, key, out.String(), err)
			}
		}
	}
}

// KC3: what is not the whole does not look like it.
func TestKC3_AnErrorLeavesTheArrayOpen(t *testing.T) {
	for _, c := range []struct {
		items int
		err   error
		want  string
	}{
		{0, nil, "[]\n"},
		{1, nil, "[\n  {\"key\":\"k\",\"value\":\"v\",\"version\":5}\n]\n"},
		{1, client.ErrTimeout, "[\n  {\"key\":\"k\",\"value\":\"v\",\"version\":5}"},
		{0, client.ErrTimeout, ""},
	} {
		var out bytes.Buffer
		p := &output.Printer{Stdout: &out, Format: "json"}
		list, err := newItems(p, output.Coding{}, false)
		for range c.items {
			err = errors.Join(err, list.item(client.Item{Key: "k", Value: []byte("v"), Version: 5}))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := list.end(c.err); !errors.Is(err, c.err) || out.String() != c.want {
			t.Errorf("%d items, %v: %q, %v", c.items, c.err, out.String(), err)
		}
	}
}

// KC3: who goes on from within a group would lose the rest of it.
func TestKC3_OnlyTheLastOfAGroupHasAToken(t *testing.T) {
	token, err := client.ParseToken("AQEgNWQzOTlkM2Q1ZTZjODI4ODJiYWMxMmQzOTYwMjc3MjMEAKoVAACrFfHM0dCRsJgDAIBAAACrFcXv9dCRsJgDlS72Ig")
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	p := &output.Printer{Stdout: &out, Format: "ndjson"}
	group := client.Changes{Kind: client.ChangeSet, Version: 5, Token: token, Events: []client.Event{
		{Type: client.EventPut, Key: "a", Value: []byte{0xff}}, {Type: client.EventDelete, Key: "b"},
	}}
	if err := (&changes{lines: newLines(p, output.Coding{})}).group(group); err != nil {
		t.Fatal(err)
	}
	want := `{"type":"put","key":"a","value_base64":"/w==","version":5}` + "\n" +
		`{"type":"delete","key":"b","version":5,"token":"` + token.String() + `"}` + "\n"
	if out.String() != want {
		t.Errorf("%s", out.String())
	}
}

// KC1: what a pipe gets is the value and nothing else.
func TestKC1_GetPrintsTheBareValue(t *testing.T) {
	const how = "  \"served\": {\n    \"by\": \"leader\",\n    \"node\": \"n\",\n    \"shard_version\": 7\n  },\n  \"token\": \"\"\n}\n"
	served := client.Served{By: client.ServedByLeader, Node: "n", ShardVersion: 7}
	for _, c := range []struct{ output, value, want string }{
		{"table", "world", "world\n"},
		{"raw", "world", "world"},
		{"raw", "\xff\x00", "\xff\x00"},
		{"table", "", "\n"},
		{"ndjson", "a\nb", `{"key":"k","value":"a\nb","version":5,"served":{"by":"leader","node":"n","shard_version":7},"token":""}` + "\n"},
		{"json", "a<b", "{\n  \"key\": \"k\",\n  \"value\": \"a<b\",\n  \"version\": 5,\n" + how},
		{"json", "", "{\n  \"key\": \"k\",\n  \"value\": \"\",\n  \"version\": 5,\n" + how},
		{"json", "\xff", "{\n  \"key\": \"k\",\n  \"value_base64\": \"/w==\",\n  \"version\": 5,\n" + how},
	} {
		var out bytes.Buffer
		p := &output.Printer{Stdout: &out, Format: c.output}
		item := client.Item{Key: "k", Value: []byte(c.value), Version: 5, Served: served}
		if err := printItem(p, output.Coding{}, item, client.Token{}); err != nil || out.String() != c.want {
			t.Errorf("%s %q: %q, %v", c.output, c.value, out.String(), err)
		}
	}
}
