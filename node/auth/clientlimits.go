package auth

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/limits/connlimit"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/peers/portmux"
)

const (
	// GRPCPort is the name of the gRPC port in metrics and reports.
	GRPCPort = "grpc"
	// helloTimeout is how long Go clients wait for a stream to open. They cannot send it as a deadline.
	helloTimeout = 2 * time.Second
)

// clientLimits applies the limits of users, and the operators' reserve, to callers who have been identified.
type clientLimits struct {
	gate    *access.Gate
	users   *userlimit.Registry
	reserve *connlimit.Reserve
	port    userlimit.Port
	memory  func() *clientmem.Pool

	log     *slog.Logger
	logFull rate.Sometimes // a client that leaks connections would fill the log
}

func newClientLimits(o Options) *clientLimits {
	l := &clientLimits{gate: o.Gate, reserve: connlimit.NewReserve(o.MaxClients), memory: o.Memory}
	l.users = userlimit.New(userlimit.Options{Node: o.Config.Name, Now: o.Clock.Mono, Memory: l.memory})
	l.port = userlimit.Port{Name: GRPCPort, Crowded: l.reserve.Crowded}
	l.log, l.logFull.Interval = o.Logger, time.Minute
	return l
}

// login counts a connection of any port for its caller, and sets caller.Usage. verdict is the gate's
// decision, which it returns unless the user has too many connections. req is as for delay.
func (l *clientLimits) login(ctx context.Context, conn *userlimit.Conn, caller *access.Caller, req any, verdict error) error {
	if verdict != nil && !errors.Is(verdict, kverr.Denied) { // the caller may not be who it claims to be
		return verdict
	}
	var refusal *userlimit.Refusal
	if caller.Usage, refusal = conn.Login(l.gate.VerifiedName(caller)); refusal != nil {
		l.delay(ctx, caller.Usage, req, refusal.Delay)
		return cmp.Or[error](verdict, refusal)
	}
	if verdict != nil {
		l.delay(ctx, caller.Usage, req, caller.Usage.Denied())
	}
	return verdict
}

// delay holds back a refusal. A unary call keeps its message req meanwhile, so it waits only if that fits.
func (l *clientLimits) delay(ctx context.Context, user *userlimit.User, req any, d time.Duration) {
	held := 0
	if message, unary := req.(proto.Message); unary {
		held = clientmem.Allowance + proto.Size(message)
	}
	if memory := user.Memory(l.memory()); held == 0 || memory.Hold(held, 1) {
		defer memory.Adjust(-held)
		user.Wait(ctx, d)
	}
}

// clientCredentials track the connections of the gRPC server for clients.
type clientCredentials struct {
	credentials.TransportCredentials
	limits *clientLimits
}

// clientInfo leads from a client's call to its connection.
type clientInfo struct {
	holderInfo
	place *connlimit.Conn
	conn  *userlimit.Conn
}

// ServerHandshake implements credentials.TransportCredentials.
func (c clientCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	l, holder, cut := c.limits, security.HolderOf(conn), func() { portmux.Cut(conn) }
	priority := connlimit.Unknown
	caller := access.Certified(holder.Name, holder.Issued)
	name := l.gate.VerifiedName(caller) // a revoked certificate must not use up the connections of a new user
	if name != "" {
		priority = l.priority(caller, access.Keys)
	}
	info := &clientInfo{holderInfo: holderInfo(holder), place: l.reserve.Track(conn, priority, cut)}
	if info.conn = l.users.Track(info.place, &l.port, cut); name != "" && info.place.Admitted() {
		info.conn.Claim(name)
	}
	return info.conn.Coalescing(), info, nil
}

// Clone implements credentials.TransportCredentials.
func (c clientCredentials) Clone() credentials.TransportCredentials { return c }

// priority ranks a call. While permissions are not enforced, anybody can act as an operator.
func (l *clientLimits) priority(caller *access.Caller, right access.Right) connlimit.Priority {
	switch operator := l.gate.IsOperator(caller); {
	case right != access.Keys && (operator || !l.gate.Enforces(caller)):
		return connlimit.Admin
	case operator:
		return connlimit.Operator
	}
	return connlimit.Application
}

// admit decides on a gRPC call after the gate, whose decision is verdict. req is nil for a stream.
func (l *clientLimits) admit(ctx context.Context, caller *access.Caller, method string, right access.Right, req any, verdict error) error {
	info, isClient := authInfo(ctx).(*clientInfo)
	if !isClient || right == access.Anybody {
		return verdict
	}
	if !info.place.Admitted() {
		if verdict != nil {
			return verdict
		}
		if err := info.place.Admit(l.priority(caller, right)); err != nil {
			l.logFull.Do(func() {
				l.log.Warn("refusing connections: too many connections are open", "side", "clients", "from", info.conn.RemoteAddr(), "err", err)
			})
			return err
		}
	}
	if method == kvv1.KV_Stream_FullMethodName { // a delayed refusal must still reach the client
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, helloTimeout)
		defer cancel()
	}
	if err := l.login(ctx, info.conn, caller, req, verdict); err != nil {
		return err
	}
	grpcmem.ChargeTo(ctx, caller.Usage.Memory(l.memory()))
	switch {
	case right.Administers(), right == access.View && l.gate.IsOperator(caller):
		return nil // an operator must be able to undo a limit, and a backup has its own
	case method == kvv1.Ephemeral_KeepAlive_FullMethodName, // UL3
		method == kvv1.Snapshots_Update_FullMethodName,                                        // likewise, and it frees resources
		method == kvv1.KV_Stream_FullMethodName, method == kvv1.Watches_Stream_FullMethodName: // their contents are counted
		caller.Usage.Exempt(ctx)
		return nil
	}
	// The data server adds the cost that depends on the contents of the call.
	if refusal := caller.Usage.Admit(userlimit.CostOfCall(req)); refusal != nil {
		l.delay(ctx, caller.Usage, req, refusal.Delay)
		return refusal
	}
	return nil
}

func authInfo(ctx context.Context) credentials.AuthInfo {
	if from, ok := peer.FromContext(ctx); ok {
		return from.AuthInfo
	}
	return nil
}
