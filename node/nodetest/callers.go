package nodetest

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/peers/portmux"
	"github.com/ringfort/ringfort/shardmap"
)

// Hosts are the host names of the first three nodes.
var Hosts = []string{"n1.test", "n2.test", "n3.test"}

// StartWithCerts forms a cluster of nodes with certificates.
func StartWithCerts(t *testing.T, dir string, hosts []string, audit func(index int) *auth.AuditLog) *Cluster {
	t.Helper()
	c := Start(t, Options{
		Logger: Logger(), Nodes: len(hosts), Shards: 1, Certs: dir, Audit: audit,
		Configure: func(_ int, cfg *config.Config) { cfg.AuditKeys = true },
	})
	Await(t, "every node knows the leaders", func() bool { // who does not answers for itself, not for the rights
		for _, s := range c.Servers {
			for _, g := range s.Node().Store().Groups() {
				if _, known := g.Leader(); !known {
					return false
				}
			}
		}
		return true
	})
	return c
}

// SampleUsers are the anonymous caller and the users of SampleAccess.
var SampleUsers = []string{"", "reader", "writer", "both", "other", "operator"}

// SampleAccess returns an enforced table in which each user has the role of the same name, and their tokens.
func SampleAccess(t *testing.T) (table *adminv1.AccessTable, tokens map[string]string) {
	rule := func(prefix string, read, write bool) []*adminv1.AccessRule {
		return []*adminv1.AccessRule{{Prefix: []byte(prefix), Read: read, Write: write}}
	}
	table = &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE, Roles: []*adminv1.AccessRole{
		{Name: "reader", Rules: rule("a/", true, false)}, {Name: "writer", Rules: rule("a/", false, true)},
		{Name: "both", Rules: rule("a/", true, true)}, {Name: "other", Rules: rule("b/", true, true)},
		{Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}},
	}}
	tokens = make(map[string]string)
	for i, name := range SampleUsers[1:] {
		token, sum := NewToken(name, byte(i))
		tokens[name] = token
		table.Users = append(table.Users, &adminv1.AccessUser{Name: name, Roles: []string{name}, Tokens: []*adminv1.AccessToken{{Sha256: sum}}})
	}
	return table, tokens
}

// SetAccess writes a table over whatever there is, through the node that can.
func (c *Cluster) SetAccess(t *testing.T, dir string, table *adminv1.AccessTable) *adminv1.SetAccessResponse {
	t.Helper()
	for {
		leader := c.Leader(shardmap.SystemShard)
		if leader == nil {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		conn := NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, leader.Index, false)
		held, err := adminv1.NewAdminClient(conn).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
		if err == nil {
			var done *adminv1.SetAccessResponse
			if done, err = adminv1.NewAdminClient(conn).SetAccess(t.Context(), &adminv1.SetAccessRequest{Table: table, IfVersion: held.GetVersion()}); err == nil {
				return done
			}
		}
		switch kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) {
		case kverr.NotLeader, kverr.Unavailable, kverr.OutcomeUnknown, kverr.CondFailed:
		default:
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Caller is somebody who connects to nodes with a certificate, or without.
type Caller struct {
	t   *testing.T
	dir string // of all certificates
	As  certs.Identity
}

// NewCaller returns a caller with a certificate from dir, or with none for the zero identity.
func NewCaller(t *testing.T, dir string, as certs.Identity) Caller { return Caller{t, dir, as} }

// Conn connects to a node, for a node's services if asPeer is set.
func (h Caller) Conn(c *Cluster, index int, asPeer bool) *grpc.ClientConn {
	h.t.Helper()
	kind, name := h.As.Kind, h.As.Name
	if h.As == (certs.Identity{}) {
		kind, name = certs.User, "root" // for the authorities
	}
	set, err := certs.Load(filepath.Join(h.dir, name), kind)
	if err != nil {
		h.t.Fatal(err)
	}
	settings := set.Client("")
	if h.As == (certs.Identity{}) {
		settings.Certificates = nil
	}
	conn, err := grpc.NewClient("passthrough:///"+c.Servers[index].Address(), grpc.WithTransportCredentials(credentials.NewTLS(settings)),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			if err == nil && asPeer {
				err = portmux.WritePreface(conn)
			}
			return conn, err
		}))
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	return conn
}

// Refused reports whether a call was refused for want of a right. A call that is let in may have
// other faults, or be for another node.
func Refused(t *testing.T, err error) bool {
	t.Helper()
	switch kind := kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)); kind {
	case kverr.Denied, kverr.Unauthenticated:
		return true
	case kverr.None, kverr.NotLeader, kverr.CondFailed, kverr.Invalid:
		return false
	default:
		t.Errorf("neither done nor refused: %v", err)
		return false
	}
}
