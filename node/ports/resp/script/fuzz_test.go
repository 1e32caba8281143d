package script

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// fuzzRun fails if a script makes the interpreter panic or returns a reply that cannot be sent.
func fuzzRun(t *testing.T, e *Engine, s *Script, args ...string) {
	// The timeout only keeps the fuzzer from spending its time in endless loops.
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	v, err := e.Run(ctx, s, newStore().call(args...))
	if reason := reasonOf(err); err != nil && (reason == 0 || reason == Panicked) {
		t.Fatal(err)
	}
	var check func(protocol.Value)
	check = func(v protocol.Value) {
		if (v.Kind == protocol.KindStatus || v.IsError()) && bytes.ContainsAny(v.Text, "\r\n") {
			t.Fatalf("the reply %q has several lines", v.Text)
		}
		for _, item := range v.Items {
			check(item)
		}
	}
	check(v)
}

func FuzzScript(f *testing.F) {
	for _, name := range []string{"language", "strings", "redis", "struct"} {
		for _, ex := range readExamples(f, name) {
			f.Add(ex.source)
		}
	}
	e := newEngine()
	f.Fuzz(func(t *testing.T, source string) {
		if s, err := e.Load([]byte(source)); err == nil {
			fuzzRun(t, e, s, "one", "2")
		}
	})
}

// FuzzStringArguments reaches the parsers of patterns, formats, numbers and JSON more directly.
func FuzzStringArguments(f *testing.F) {
	f.Add("key = (value)", "^(%w+)%s*[=-]%f[ ].-%b()()$", "%1%%")
	f.Add(`{"a": [1e3, "\ud83d\ude00", null]}`, "%-5.2s%+08.3f", "0x1f")
	e := newEngine()
	s := load(f, e, `
		for _, f in ipairs({string.find, string.match, string.gsub, string.format}) do
			pcall(f, ARGV[1], ARGV[2])
			pcall(f, ARGV[1], ARGV[2], ARGV[3])
			pcall(f, ARGV[2], ARGV[1], ARGV[3])
		end
		pcall(function() for _ in ARGV[1]:gmatch(ARGV[2]) do end end)
		return cjson.encode(cjson.decode(ARGV[1]))`)
	f.Fuzz(func(t *testing.T, a, b, c string) { fuzzRun(t, e, s, a, b, c) })
}
