package script

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// store is enough of Redis for the scripts in these tests. Its clock stands still.
type store struct {
	values map[string][]byte
	ttls   map[string]int64 // in milliseconds
}

func newStore() *store { return &store{map[string][]byte{}, map[string]int64{}} }

func (s *store) get(key []byte) protocol.Value {
	if v, ok := s.values[string(key)]; ok {
		return protocol.Bulk(v)
	}
	return protocol.Null
}

func (s *store) command(args [][]byte) protocol.Value {
	name := strings.ToLower(string(args[0]))
	if name == "time" {
		return protocol.Array(protocol.Bulk("1700000000"), protocol.Bulk("250000"))
	}
	if len(args) < 2 {
		return protocol.Errorf("ERR wrong number of arguments")
	}
	key, last := string(args[1]), args[len(args)-1]
	old, exists := s.values[key]
	number, notNumber := strconv.ParseInt(string(last[:min(len(last), 32)]), 10, 64)
	switch name {
	case "echo":
		return protocol.Bulk(args[1])
	case "get":
		return s.get(args[1])
	case "mget":
		var items []protocol.Value
		for _, key := range args[1:] {
			items = append(items, s.get(key))
		}
		return protocol.Array(items...)
	case "set":
		if exists && string(last) == "NX" {
			return protocol.Null
		}
		s.values[key] = args[min(2, len(args)-1)]
		if len(args) >= 5 && string(args[3]) == "EX" {
			seconds, err := strconv.ParseInt(string(args[4]), 10, 64)
			if err != nil {
				break
			}
			s.ttls[key] = 1000 * seconds
		}
		return protocol.OK
	case "del":
		delete(s.values, key)
		return protocol.Bool(exists)
	case "incrby":
		n, err := strconv.ParseInt(string(old), 10, 64)
		if notNumber != nil || exists && err != nil {
			break
		}
		s.values[key] = strconv.AppendInt(nil, n+number, 10)
		return protocol.Int(n + number)
	case "pttl":
		return protocol.Int(s.ttls[key])
	case "pexpire":
		if notNumber != nil {
			break
		}
		s.ttls[key] = number
		return protocol.Bool(exists)
	default:
		return protocol.Errorf("ERR unknown command")
	}
	return protocol.Errorf("ERR value is not an integer or out of range")
}

// call passes the key "key" and some arguments to a script.
func (s *store) call(args ...string) Call {
	c := Call{Keys: [][]byte{[]byte("key")}, Command: s.command}
	for _, arg := range args {
		c.Args = append(c.Args, []byte(arg))
	}
	return c
}

func load(t testing.TB, e *Engine, source string) *Script {
	t.Helper()
	s, err := e.Load([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// eval shows what a client would get for EVAL, with "SHA" in place of the digest.
func eval(e *Engine, source string, c Call) string {
	s, err := e.Load([]byte(source))
	if err != nil {
		return "-" + err.Error()
	}
	v, err := e.Run(context.Background(), s, c)
	if err != nil {
		return "stopped: " + err.Error()
	}
	return strings.ReplaceAll(show(v), s.SHA(), "SHA")
}

func show(v protocol.Value) string {
	switch v.Kind {
	case protocol.KindNull:
		return "nil"
	case protocol.KindStatus:
		return "+" + string(v.Text)
	case protocol.KindError:
		return "-" + string(v.Text)
	case protocol.KindInt:
		return fmt.Sprint(v.Int)
	case protocol.KindBulk:
		return strconv.Quote(string(v.Text))
	}
	items := make([]string, len(v.Items))
	for i, item := range v.Items {
		items[i] = show(item)
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func reasonOf(err error) Reason {
	if stopped, ok := errors.AsType[*StoppedError](err); ok {
		return stopped.Reason
	}
	return 0
}

type example struct{ source, want string }

// readExamples reads a file of scripts, each followed by "=>" and the reply of Redis 7.0.15 to
// "EVAL script 1 key one 2" on an empty database. Other paragraphs are comments.
func readExamples(t testing.TB, name string) (examples []example) {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		if source, want, ok := strings.Cut(paragraph, "\n=> "); ok {
			examples = append(examples, example{source, want})
		}
	}
	if len(examples) == 0 {
		t.Fatalf("found no examples in %s", name)
	}
	return examples
}

// checkExamples uses a bubble, so that a busy machine cannot take a script to its time limit.
func checkExamples(t *testing.T, examples []example) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e := newEngine()
		for _, ex := range examples {
			if got := eval(e, ex.source, newStore().call("one", "2")); got != ex.want {
				t.Errorf("%.300s\n got %.300s\nwant %.300s", ex.source, got, ex.want)
			}
		}
	})
}

func TestLanguage(t *testing.T)     { checkExamples(t, readExamples(t, "language")) }
func TestStrings(t *testing.T)      { checkExamples(t, readExamples(t, "strings")) }
func TestRedisLibrary(t *testing.T) { checkExamples(t, readExamples(t, "redis")) }
func TestMessagePack(t *testing.T)  { checkExamples(t, readExamples(t, "msgpack")) }
func TestStruct(t *testing.T)       { checkExamples(t, readExamples(t, "struct")) }
