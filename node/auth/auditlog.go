package auth

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/audit"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// AuditLog gets a line for each refusal, and for each call that runs the cluster or says who may
// do what.
type AuditLog struct {
	// Write has a line on the disk when it returns. What it is about is refused if it fails.
	Write func(line []byte) error
	// Queue takes a line without waiting, and may drop it.
	Queue io.Writer
}

// auditLine is a line of the audit log. Programs read it: append only.
type auditLine struct {
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	User string    `json:"user"` // empty: nobody in particular
	// Via is how they showed who they are: certificate, token, or node for who asked another one.
	Via       string `json:"via,omitempty"`
	From      string `json:"from,omitempty"`
	Call      string `json:"call"`
	Right     string `json:"right"`
	Key       string `json:"key,omitempty"` // or the first one of a range
	KeyBase64 []byte `json:"key_base64,omitempty"`
	OK        bool   `json:"ok"`
	Why       string `json:"why,omitempty"`

	Request json.RawMessage `json:"request,omitempty"` // the arguments of an admitted admin call
	Changes []audit.Change  `json:"changes,omitempty"` // to users, roles and the access mode

	// A range delete covers the keys from Key up to, but not including, To.
	AllKeys  *bool  `json:"all_keys,omitempty"`
	To       string `json:"to,omitempty"`
	ToBase64 []byte `json:"to_base64,omitempty"`

	Database string `json:"database,omitempty"` // of the key or range, unless it is 0
	// Namespace is the etcd namespace of a range delete.
	Namespace string `json:"namespace,omitempty"`
}

func (l *auditLine) setDatabase(db database.Number) {
	if db != 0 {
		l.Database = db.String()
	}
}

// audited writes down what the gate has decided, and returns that. What administrators do is on
// the disk before it is done, or is not done.
func (g *Guard) audited(ctx context.Context, caller *access.Caller, call string, right access.Right, req any, key []byte, err error) error {
	kind := kverr.KindOf(err)
	refused := kverr.IsDenial(kind)
	if g.o.Audit == nil || caller.IsNode() || !refused && (err != nil || !right.Administers()) {
		return err
	}
	line := g.newAuditLine(ctx, caller, call, right)
	db, key := database.Split(key)
	line.setDatabase(db)
	line.Key, line.KeyBase64 = g.auditedKey(key)
	if refused {
		line.OK, line.Why = false, err.Error()
		_ = json.NewEncoder(g.o.Audit.Queue).Encode(line) // the queue never fails
		return err
	}
	if req, is := req.(proto.Message); is {
		if line.Request, err = audit.Request(req); err != nil {
			return kverr.New(kverr.Internal, "audit log: %w", err)
		}
	}
	return g.o.Audit.write(line)
}

// auditAccessChange logs how a table differs from the stored one that it is about to replace.
// The gate cannot do that, because its copy of the table may be behind.
func (g *Guard) auditAccessChange(ctx context.Context, stored replica.Value, table *adminv1.AccessTable) error {
	if g.o.Audit == nil {
		return nil
	}
	var before *adminv1.AccessTable
	if stored.Found {
		was, err := registry.AccessOf(stored.Data, stored.Version)
		if err != nil {
			return err
		}
		before = was.GetTable()
	}
	line := g.newAuditLine(ctx, access.From(ctx), "change-access", access.Grant)
	if line.Changes = audit.AccessChanges(before, table); len(line.Changes) == 0 {
		return nil
	}
	return g.o.Audit.write(line)
}

// auditRangeDelete logs that a range delete starts on a shard. A failure does not stop the
// delete, which may be the way to free a full disk.
func (g *Guard) auditRangeDelete(ctx context.Context, namespace string, from, to []byte) {
	if g.o.Audit == nil {
		return
	}
	line := g.newAuditLine(ctx, access.From(ctx), string(kvserver.VerbDeleteRange), access.Write)
	line.setDatabase(database.From(ctx))
	line.Namespace = namespace
	line.AllKeys = new(len(from) == 0 && len(to) == 0)
	line.Key, line.KeyBase64 = g.auditedKey(from)
	line.To, line.ToBase64 = g.auditedKey(to)
	if err := g.o.Audit.write(line); err != nil {
		g.o.Logger.Error("a range delete is missing from the audit log", "user", line.User, "error", errors.Unwrap(err))
	}
}

// AuditRequest logs the arguments of an admitted stream, which the gate does not see. The call must be
// refused if that fails.
func (g *Guard) AuditRequest(ctx context.Context, method string, req proto.Message) error {
	return g.audited(ctx, access.From(ctx), method, access.OfMethod(method), req, nil, nil)
}

// AuditCancel logs a request to cancel a delete job. A failure does not refuse it, since data is at stake.
func (g *Guard) AuditCancel(ctx context.Context, req *adminv1.DeleteJobRequest) {
	if g.o.Audit == nil {
		return
	}
	line := g.newAuditLine(ctx, access.From(ctx), adminv1.DeleteJobs_CancelDeleteJob_FullMethodName, access.Keys)
	var err error
	if line.Request, err = audit.Request(req); err == nil {
		err = errors.Unwrap(g.o.Audit.write(line))
	}
	if err != nil {
		g.o.Logger.Error("a request to cancel a delete job is missing from the audit log", "user", line.User, "error", err)
	}
}

func (g *Guard) newAuditLine(ctx context.Context, caller *access.Caller, call string, right access.Right) auditLine {
	line := auditLine{
		Time: time.UnixMicro(int64(g.o.Clock.WallMicros())).UTC(), Node: g.o.Config.Name, User: caller.Name(), Via: caller.Via(), Call: call, Right: right.String(), OK: true,
	}
	if from, known := peer.FromContext(ctx); known && from.Addr != nil {
		line.From = from.Addr.String()
	}
	return line
}

// auditedKey returns a key as either text or bytes, and neither without --audit-keys.
func (g *Guard) auditedKey(key []byte) (text string, raw []byte) {
	switch {
	case !g.o.Config.AuditKeys:
		return "", nil
	case utf8.Valid(key):
		return string(key), nil
	}
	return "", key
}

// write returns when the line is durable.
func (l *AuditLog) write(line auditLine) error {
	text, err := json.Marshal(line)
	if err != nil {
		return kverr.New(kverr.Internal, "audit log: %w", err)
	}
	if err := l.Write(append(text, '\n')); err != nil {
		return kverr.New(kverr.Unavailable, "node %s rejected the request because it cannot write to its audit log: %w", line.Node, err)
	}
	return nil
}
