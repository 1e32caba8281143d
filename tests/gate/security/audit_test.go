package security

import (
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
)

// journal is an audit log in memory.
type journal struct {
	mu    sync.Mutex
	lines []string
	full  error // why nothing can be written any more
}

func (j *journal) write(line []byte) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.full == nil {
		j.lines = append(j.lines, string(line))
	}
	return j.full
}

// Write implements io.Writer.
func (j *journal) Write(line []byte) (int, error) { return len(line), j.write(line) }

func (j *journal) fill(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.full = err
}

// since returns the lines behind the first n.
func (j *journal) since(n int) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lines[n:]
}

// Each refusal has a line in the audit log, and so has what administrators do. When nothing can be
// written that is refused, and data is served.
func TestTheAuditLogIsWhole(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, append([]string{"root"}, nodetest.SampleUsers[1:]...))
	cells := readCells(t)
	synctest.Test(t, func(t *testing.T) {
		audit := new(journal)
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, func(int) *auth.AuditLog { return &auth.AuditLog{Write: audit.write, Queue: audit} })
		table, _ := nodetest.SampleAccess(t)
		c.SetAccess(t, dir, table)
		leader := c.Leader(registry.FirstDataShard).Index
		as := func(user string) *session {
			who := nodetest.NewCaller(t, dir, certs.Identity{})
			if user != "" {
				who.As = certs.Identity{Kind: certs.User, Name: user}
			}
			return newSession(t.Context(), who.Conn(c, leader, false))
		}
		for i, user := range nodetest.SampleUsers {
			s := as(user)
			for name, call := range calls {
				before := len(audit.since(0))
				_ = call(s) // another test looks at what it says
				lines := audit.since(before)
				refused := cells[name][i] == "n"
				if want := refused || name == "move leader"; len(lines) > 1 || len(lines) == 1 != want {
					t.Errorf("%s, %q: %d lines, want one: %v: %s", name, user, len(lines), want, lines)
					continue
				}
				for _, text := range lines {
					var line struct {
						User, Right, Call, Node, Via, Key string
						OK                                bool
					}
					if err := json.Unmarshal([]byte(text), &line); err != nil {
						t.Fatal(err)
					}
					if line.User != user || line.OK == refused || line.Right == "" || line.Call == "" || line.Node == "" || (line.Via == "") != (user == "") ||
						name == "put" && user == "reader" && line.Key != string(key) {
						t.Errorf("%s, %q: %s", name, user, text)
					}
				}
			}
		}

		before := len(audit.since(0))
		rangeDelete := func() error { return as("both").scan(&kvv1.ScanRequest{To: []byte("a0"), ForDelete: true}) }
		if err := rangeDelete(); err != nil {
			t.Fatal(err)
		}
		const want = `"call":"delete-range","right":"write","key":"a/","ok":true,"all_keys":false,"to":"a0"`
		if lines := audit.since(before); len(lines) != 1 || !strings.Contains(lines[0], want) {
			t.Errorf("range delete: %q", lines)
		}

		audit.fill(errors.New("no space left"))
		root := newSession(t.Context(), nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, leader, false))
		_, err := root.admin.SetAccess(t.Context(), &adminv1.SetAccessRequest{})
		if !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kverr.Unavailable) {
			t.Errorf("what cannot be written down is done: %v", err)
		}
		if _, err := as("both").kv.Get(t.Context(), &kvv1.GetRequest{Key: key}); err != nil {
			t.Errorf("data is not served: %v", err)
		}
		if err := rangeDelete(); err != nil {
			t.Errorf("a full audit log blocks range deletes: %v", err)
		}
		if err := calls["get"](as("other")); !errors.Is(err, kverr.Denied) {
			t.Errorf("a refusal that cannot be written down: %v", err)
		}
	})
}
