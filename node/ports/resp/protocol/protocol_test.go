package protocol

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

var testLimits = Limits{Args: 8, Bytes: 100 << 10}

type account struct{ held, peak, limit int }

var errFull = errors.New("no memory")

func (a *account) Reserve(bytes int) error {
	if a.limit > 0 && a.held+bytes > a.limit {
		return errFull
	}
	a.held += bytes
	a.peak = max(a.peak, a.held)
	return nil
}

func (*account) Check(int) error { return nil }

func (a *account) Release() { a.held = 0 }

// readAll returns the requests of a stream and the error that ends it.
func readAll(source io.Reader, memory *account) (requests [][]string, err error) {
	r := NewReader(source, testLimits, memory)
	for err == nil {
		var args [][]byte
		if args, err = r.Next(); args == nil && err == nil {
			err = r.Fill()
		}
		if args != nil {
			request := make([]string, len(args))
			for i, arg := range args {
				request[i] = string(arg)
			}
			requests = append(requests, request)
		}
	}
	return requests, err
}

func encode(request ...string) string {
	text := fmt.Sprintf("*%d\r\n", len(request))
	for _, arg := range request {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	return text
}

var large = strings.Repeat("v", 50<<10)

var streams = map[string]struct {
	input string
	want  [][]string
	err   string // a part of the violation; empty if the stream just ends
}{
	"array":          {encode("SET", "k", "a\r\nb") + encode("GET", ""), [][]string{{"SET", "k", "a\r\nb"}, {"GET", ""}}, ""},
	"large argument": {encode("a") + encode(large) + encode("b"), [][]string{{"a"}, {large}, {"b"}}, ""},
	"empty requests": {"*0\r\n*-10\r\n\r\n \n" + encode("PING"), [][]string{{"PING"}}, ""},
	"inline":         {"SET  k\tv\r\nGET k\n", [][]string{{"SET", "k", "v"}, {"GET", "k"}}, ""},
	"quotes":         {`SET a"b\x41\n\"" 'c\'\n' ""` + "\n", [][]string{{"SET", "abA\n\"", `c'\n`, ""}}, ""},
	"truncated":      {encode("a") + "*2\r\n$1\r\nb\r\n$5\r\nc", [][]string{{"a"}}, ""},

	"open quote":         {"SET \"a\n", nil, "unbalanced quotes"},
	"text after a quote": {"SET 'a'b\n", nil, "unbalanced quotes"},
	"nested":             {encode("a") + "*1\r\n*1\r\n", [][]string{{"a"}}, "expected '$', got '*'"},
	"count is text":      {"*x\r\n", nil, "invalid multibulk length"},
	"count overflows":    {"*99999999999999999999\r\n", nil, "invalid multibulk length"},
	"endless count":      {"*" + strings.Repeat("1", 100), nil, "invalid multibulk length"},
	"too many":           {"*9\r\n", nil, "at most 8 arguments"},
	"too many inline":    {"a b c d e f g h i\n", nil, "at most 8 arguments"},
	"negative length":    {"*1\r\n$-1\r\n", nil, "invalid bulk length"},
	"announced too long": {"*1\r\n$9223372036854775807\r\n", nil, "at most 102400 bytes"},
	"too long together":  {encode(large, large, large), nil, "at most 102400 bytes"},
	"wrong length":       {"*1\r\n$1\r\nab\r\n", nil, "longer than its announced length"},
	"endless line":       {large + large, nil, "too big inline request"},
}

func TestReader(t *testing.T) {
	for name, tc := range streams {
		for _, source := range []io.Reader{strings.NewReader(tc.input), iotest.OneByteReader(strings.NewReader(tc.input))} {
			got, err := readAll(source, &account{})
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%s:\n%.500s", name, diff)
			}
			if _, violated := errors.AsType[*Error](err); violated != (tc.err != "") || !strings.Contains(err.Error(), tc.err) {
				t.Errorf("%s: got error %v, want %q", name, err, tc.err)
			}
		}
	}
}

func TestMemoryFollowsTheDataThatHasArrived(t *testing.T) {
	var announced, sent account
	if _, err := readAll(strings.NewReader("*1\r\n$100000\r\nabc"), &announced); err != io.EOF || announced.peak != 0 {
		t.Errorf("a length alone took %d bytes: %v", announced.peak, err)
	}
	if _, err := readAll(strings.NewReader(encode(large)), &sent); err != io.EOF || sent.peak < len(large) || sent.held != 0 {
		t.Errorf("a large request was charged %d bytes and still holds %d: %v", sent.peak, sent.held, err)
	}
	if _, err := readAll(strings.NewReader(encode(large)), &account{limit: 20 << 10}); err != errFull {
		t.Errorf("got %v without memory", err)
	}
}

// Whatever the input, the result does not depend on how it is divided, stays within the limits, and
// survives being encoded again.
func FuzzReader(f *testing.F) {
	for _, tc := range streams {
		if len(tc.input) < 1000 {
			f.Add(tc.input)
		}
	}
	f.Fuzz(func(t *testing.T, input string) {
		var memory account
		whole, err := readAll(strings.NewReader(input), &memory)
		pieces, errPieces := readAll(iotest.OneByteReader(strings.NewReader(input)), &memory)
		if !cmp.Equal(whole, pieces) || err.Error() != errPieces.Error() {
			t.Fatalf("at once: %q, %v\nbyte by byte: %q, %v", whole, err, pieces, errPieces)
		}
		if memory.peak > 4*len(input) {
			t.Fatalf("%d bytes of input took %d bytes", len(input), memory.peak)
		}
		for _, request := range whole {
			if again, _ := readAll(strings.NewReader(encode(request...)), &memory); !cmp.Equal(again, [][]string{request}) {
				t.Fatalf("%q became %q", request, again)
			}
		}
	})
}

func TestWriter(t *testing.T) {
	for _, tc := range []struct {
		value        Value
		resp2, resp3 string
	}{
		{Null, "$-1\r\n", "_\r\n"},
		{NullArray, "*-1\r\n", "_\r\n"},
		{OK, "+OK\r\n", "+OK\r\n"},
		{Errorf("ERR %s", "a\r\n+OK"), "-ERR a  +OK\r\n", "-ERR a  +OK\r\n"},
		{Array(Int(-7), Bulk("")), "*2\r\n:-7\r\n$0\r\n\r\n", "*2\r\n:-7\r\n$0\r\n\r\n"},
		{Verbatim("a"), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"},
		{Map(Int(1), Set(Int(2))), "*2\r\n:1\r\n*1\r\n:2\r\n", "%1\r\n:1\r\n~1\r\n:2\r\n"},
	} {
		for resp3, want := range map[bool]string{false: tc.resp2, true: tc.resp3} {
			var got bytes.Buffer
			w := NewWriter(&got)
			w.RESP3 = resp3
			w.Write(tc.value)
			if err := w.Flush(); err != nil || got.String() != want {
				t.Errorf("got %q, %v; want %q", got.String(), err, want)
			}
		}
	}
}

func BenchmarkReadSet(b *testing.B) {
	request := encode("SET", "key:000000012345", strings.Repeat("v", 100))
	source := strings.NewReader(request)
	r := NewReader(source, testLimits, &account{})
	for b.Loop() {
		source.Reset(request)
		if err := r.Fill(); err != nil {
			b.Fatal(err)
		}
		if args, err := r.Next(); len(args) != 3 {
			b.Fatal(args, err)
		}
	}
}
