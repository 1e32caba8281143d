package security

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// session is one caller's connection to one node.
type session struct {
	ctx    context.Context
	kv     kvv1.KVClient
	admin  adminv1.AdminClient
	stream kvv1.KV_StreamClient
	lastID uint64
}

func newSession(ctx context.Context, conn *grpc.ClientConn) *session {
	return &session{ctx: ctx, kv: kvv1.NewKVClient(conn), admin: adminv1.NewAdminClient(conn)}
}

// send sends an operation on the session's stream, and returns why it was refused.
func (s *session) send(op *kvv1.Operation) error {
	frame := &kvv1.ClientFrame{Operations: []*kvv1.Operation{op}}
	if s.stream == nil {
		stream, err := s.kv.Stream(s.ctx)
		if err != nil {
			return err
		}
		s.stream, frame.Hello = stream, &kvv1.ClientHello{Format: 1}
	}
	s.lastID++
	op.Id = s.lastID
	_ = s.stream.Send(frame) // the answer says what is wrong
	for {
		frame, err := s.stream.Recv()
		if err != nil {
			s.stream = nil
			return err
		}
		for _, a := range frame.GetAnswers() {
			if a.GetId() == op.Id {
				return wire.ErrorFromProto(a.GetError())
			}
		}
	}
}

func (s *session) txn(t *kvv1.Txn) error {
	return s.send(&kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: t})
}

func (s *session) scan(r *kvv1.ScanRequest) error {
	r.Shard, r.Slots, r.From = uint64(registry.FirstDataShard), &kvv1.Arc{To: shardmap.Slots}, []byte("a/")
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	stream, err := s.kv.Scan(ctx, r)
	if err != nil {
		return err
	}
	page, err := stream.Recv()
	return errors.Join(err, wire.ErrorFromProto(page.GetError()))
}

func (s *session) watch() error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	stream, err := s.kv.Watch(ctx, &kvv1.WatchRequest{
		Shard: uint64(registry.FirstDataShard), Slots: &kvv1.Arc{To: shardmap.Slots}, From: []byte("a/"), To: []byte("a0"), FromNow: true,
	})
	if err != nil {
		return err
	}
	frame, err := stream.Recv()
	return errors.Join(err, wire.ErrorFromProto(frame.GetError()))
}

// Keys of the calls.
var key, sameSlot, number = []byte("a/{x}/1"), []byte("a/{x}/2"), []byte("a/{x}/n")

func leaf(kind kvv1.OperationKind, key []byte) []*kvv1.Leaf {
	return []*kvv1.Leaf{{Kind: kind, Key: key}}
}

const (
	opGet    = kvv1.OperationKind_OPERATION_KIND_GET
	opPut    = kvv1.OperationKind_OPERATION_KIND_PUT
	opDelete = kvv1.OperationKind_OPERATION_KIND_DELETE
	opAdd    = kvv1.OperationKind_OPERATION_KIND_ADD
	opExpire = kvv1.OperationKind_OPERATION_KIND_EXPIRE
)

// calls are those of testdata/access.txt.
var calls = map[string]func(*session) error{
	"get":               func(s *session) error { return s.send(&kvv1.Operation{Kind: opGet, Key: key}) },
	"put":               func(s *session) error { return s.send(&kvv1.Operation{Kind: opPut, Key: key}) },
	"put with previous": func(s *session) error { return s.send(&kvv1.Operation{Kind: opPut, Key: key, WantPrevious: true}) },
	"put with condition": func(s *session) error {
		return s.send(&kvv1.Operation{Kind: opPut, Key: key, Condition: kvv1.Condition_CONDITION_ABSENT})
	},
	"delete": func(s *session) error { return s.send(&kvv1.Operation{Kind: opDelete, Key: key}) },
	"add":    func(s *session) error { return s.send(&kvv1.Operation{Kind: opAdd, Key: number, Delta: 1}) },
	"expire": func(s *session) error { return s.send(&kvv1.Operation{Kind: opExpire, Key: key}) },
	"compare": func(s *session) error {
		return s.txn(&kvv1.Txn{Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: key}}})
	},
	"leaf taken": func(s *session) error {
		return s.txn(&kvv1.Txn{Then: slices.Concat(leaf(opGet, key), leaf(opPut, sameSlot))})
	},
	"leaf of the other branch": func(s *session) error {
		return s.txn(&kvv1.Txn{Then: leaf(opGet, key), Otherwise: leaf(opPut, sameSlot)})
	},
	"cross-slot": func(s *session) error {
		return s.txn(&kvv1.Txn{CrossSlot: true, Then: slices.Concat(leaf(opGet, key), leaf(opPut, []byte("a/other slot")))})
	},
	"cross-slot beyond a/": func(s *session) error {
		return s.txn(&kvv1.Txn{CrossSlot: true, Then: leaf(opPut, key), Otherwise: leaf(opPut, []byte("b/other slot"))})
	},
	"scan":                        func(s *session) error { return s.scan(&kvv1.ScanRequest{To: []byte("a0")}) },
	"backward scan with open end": func(s *session) error { return s.scan(&kvv1.ScanRequest{Reverse: true}) },
	"count":                       func(s *session) error { return s.scan(&kvv1.ScanRequest{To: []byte("a0"), CountOnly: true}) },
	"watch":                       (*session).watch,
	"unary get":                   func(s *session) error { _, err := s.kv.Get(s.ctx, &kvv1.GetRequest{Key: key}); return err },
	"unary put":                   func(s *session) error { _, err := s.kv.Put(s.ctx, &kvv1.PutRequest{Key: key}); return err },
	"status":                      func(s *session) error { _, err := s.admin.NodeStatus(s.ctx, &adminv1.NodeStatusRequest{}); return err },
	"move leader": func(s *session) error { // to nobody, so that it stays where it is
		_, err := s.admin.TransferLeader(s.ctx, &adminv1.TransferLeaderRequest{Shard: uint64(registry.FirstDataShard), ToNode: "nobody"})
		return err
	},
	"backup": func(s *session) error { _, err := s.admin.CreateCut(s.ctx, &adminv1.CreateCutRequest{}); return err },
	"user change": func(s *session) error {
		_, err := s.admin.SetAccess(s.ctx, &adminv1.SetAccessRequest{IfVersion: 1})
		return err
	},
}

// readCells returns the letters of each call.
func readCells(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("testdata/access.txt")
	if err != nil {
		t.Fatal(err)
	}
	cells := make(map[string][]string)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			columns := regexp.MustCompile(`\s{2,}`).Split(strings.TrimSpace(line), -1)
			cells[columns[0]] = columns[1:]
		}
	}
	return cells
}

// Every call of testdata/access.txt is decided as it says there, for every caller and on every
// way to a node.
func TestEverybodyMayDoWhatTheirRightsSay(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, append([]string{"root"}, nodetest.SampleUsers[1:]...))
	cells := readCells(t)
	if len(cells) != len(calls) {
		t.Fatalf("testdata/access.txt has %d calls, and there are %d", len(cells), len(calls))
	}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		table, tokens := nodetest.SampleAccess(t)
		if done := c.SetAccess(t, dir, table); len(done.GetBehind()) > 0 {
			t.Fatalf("not all nodes know: %v", done)
		}
		leader := c.Leader(registry.FirstDataShard).Index
		other := (leader + 1) % len(c.Servers)
		withCert := func(user string, index int, asPeer bool) *session {
			who := nodetest.NewCaller(t, dir, certs.Identity{})
			if user != "" {
				who.As = certs.Identity{Kind: certs.User, Name: user}
			}
			return newSession(t.Context(), who.Conn(c, index, asPeer))
		}
		withToken := func(user string) *session {
			return newSession(tokenContext(t.Context(), tokens[user]), nodetest.NewCaller(t, dir, certs.Identity{}).Conn(c, leader, false))
		}
		checked := 0
		check := func(way string, letters func(call string) []string, sessions []*session) {
			t.Helper()
			for name, call := range calls {
				for i, user := range nodetest.SampleUsers {
					checked++
					err := call(sessions[i])
					if want := letters(name)[i] == "n"; nodetest.Refused(t, err) != want {
						t.Errorf("%s, %q, %s: %v, want refused: %v", name, user, way, err, want)
					}
				}
			}
		}
		all := func(open func(user string) *session) (sessions []*session) {
			for _, user := range nodetest.SampleUsers {
				sessions = append(sessions, open(user))
			}
			return sessions
		}
		byTheFile := func(call string) []string { return cells[call] }
		nothing := func(string) []string { return slices.Repeat([]string{"n"}, len(nodetest.SampleUsers)) }
		open := all(func(user string) *session { return withCert(user, leader, false) })
		check("certificate, leader", byTheFile, open)
		check("token, leader", byTheFile, all(withToken))
		check("certificate, another node", byTheFile, all(func(user string) *session { return withCert(user, other, false) }))
		check("as a node", nothing, all(func(user string) *session { return withCert(user, leader, true) }))
		for _, user := range table.GetUsers() {
			user.Roles = nil
		}
		c.SetAccess(t, dir, table)
		check("the right was taken away", nothing, open)
		if checked != 660 {
			t.Errorf("%d cells were checked, want 660: 22 calls, 6 callers, 5 ways", checked)
		}
	})
}

// tokenContext sends a token with each call; an empty one is none.
func tokenContext(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
}
