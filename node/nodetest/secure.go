package nodetest

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/text/usertoken"
	"github.com/ringfort/ringfort/node/auth"
)

// Root is the user that has every permission.
const Root = "root"

// StartSecure returns a formed cluster that requires TLS, enforces permissions and keeps an audit log.
// Besides Root, it has a user for each role, with the role's name, a certificate and a token.
func StartSecure(tb testing.TB, o Options, roles ...*adminv1.AccessRole) *Cluster {
	tb.Helper()
	users := []string{Root}
	for _, role := range roles {
		users = append(users, role.Name)
	}
	var hosts []string
	for i := range cmp.Or(o.Nodes, defaultNodes) {
		hosts = append(hosts, fmt.Sprintf("n%d.test", i+1))
	}
	audit := new(Audit)
	o.Certs, o.Audit = testcert.Dir(tb, hosts, users), audit.Log

	c := Start(tb, o)
	c.Audit, c.roles = audit, roles
	c.ResetAccess()
	return c
}

// ResetAccess stores the access table that StartSecure describes.
func (c *Cluster) ResetAccess() {
	c.tb.Helper()
	c.Access, c.Tokens = &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}, make(map[string]string)
	for i, role := range c.roles {
		token, sum := NewToken(role.Name, byte(i))
		c.Tokens[role.Name] = token
		c.Access.Roles = append(c.Access.Roles, proto.CloneOf(role))
		c.Access.Users = append(c.Access.Users, &adminv1.AccessUser{
			Name: role.Name, Roles: []string{role.Name}, Tokens: []*adminv1.AccessToken{{Sha256: sum}},
		})
	}
	c.StoreAccess()
}

// NewToken returns a user's token, which depends only on the seed, and the checksum that an access
// table keeps of it.
func NewToken(user string, seed byte) (token string, checksum []byte) {
	token, sum, err := usertoken.New(bytes.NewReader(bytes.Repeat([]byte{seed}, 32)), user)
	if err != nil {
		panic("nodetest: " + err.Error()) // the reader has enough bytes
	}
	return token, sum[:]
}

// StoreAccess replaces the cluster's access table with c.Access.
func (c *Cluster) StoreAccess() {
	c.tb.Helper()
	ctx := c.tb.Context()
	err := c.AskController(ctx, func(admin adminv1.AdminClient) error {
		held, err := admin.GetAccess(ctx, &adminv1.GetAccessRequest{})
		if err == nil {
			_, err = admin.SetAccess(ctx, &adminv1.SetAccessRequest{Table: c.Access, IfVersion: held.GetVersion()})
		}
		return err
	})
	if err != nil {
		c.tb.Fatal(err)
	}
}

// TLS returns the settings with which a user connects to a node. They present no certificate if user
// is empty.
func (c *Cluster) TLS(user string, index int) *tls.Config {
	c.tb.Helper()
	set, err := certs.Load(filepath.Join(c.options.Certs, cmp.Or(user, Root)), certs.User)
	if err != nil {
		c.tb.Fatal(err)
	}
	settings := set.Client(c.Servers[index].Name + ".test")
	if user == "" {
		settings.Certificates = nil
	}
	return settings
}

// ConnAs opens a user's gRPC connection to a node, and closes it at the end of the test.
func (c *Cluster) ConnAs(user string, index int) *grpc.ClientConn {
	conn := c.connect(index, credentials.NewTLS(c.TLS(user, index)))
	c.tb.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Audit collects the audit logs of all nodes.
type Audit struct {
	mu    sync.Mutex
	lines []AuditLine
}

// AuditLine is one line of an audit log.
type AuditLine struct {
	User, Via, From, Call, Right string
	Database, Key                string
	Namespace                    string
	AllKeys                      bool `json:"all_keys"`
	OK                           bool
	Request                      json.RawMessage
}

// Log is an Options.Audit that writes here.
func (a *Audit) Log(int) *auth.AuditLog {
	return &auth.AuditLog{Queue: a, Write: func(line []byte) error {
		_, err := a.Write(line)
		return err
	}}
}

// Write adds a line.
func (a *Audit) Write(text []byte) (int, error) {
	var line AuditLine
	err := json.Unmarshal(text, &line)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lines = append(a.lines, line)
	return len(text), err
}

// Take returns the lines that were added since the last call.
func (a *Audit) Take() (lines []AuditLine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lines, a.lines = a.lines, nil
	return lines
}
