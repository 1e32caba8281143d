package security

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The admin listener tells other machines what their users may see: by certificate or token.
func TestTheAdminListenerAsksWhoItIs(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "reader", "operator"})
	synctest.Test(t, func(t *testing.T) {
		audit := new(journal)
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, func(int) *auth.AuditLog { return &auth.AuditLog{Write: audit.write, Queue: audit} })
		table, tokens := nodetest.SampleAccess(t)
		c.SetAccess(t, dir, table)
		if err := c.Servers[0].Stop(); err != nil {
			t.Fatal(err)
		}
		c.Servers[0].Configure(func(cfg *config.Config) { nodetest.WithAdmin(0, cfg) })
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		get := func(path, user string, withToken bool) (status int, body string) {
			set, err := certs.Load(filepath.Join(dir, "root"), certs.User)
			if user != "" && !withToken {
				set, err = certs.Load(filepath.Join(dir, user), certs.User)
			}
			if err != nil {
				t.Fatal(err)
			}
			settings := set.Client("")
			if user == "" || withToken {
				settings.Certificates = nil
			}
			web := &http.Client{Transport: &http.Transport{
				DisableKeepAlives: true, TLSClientConfig: settings,
				DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
			}}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://n1.test:7481"+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if withToken {
				req.Header.Set("Authorization", "Bearer "+tokens[user])
			}
			resp, err := web.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			return resp.StatusCode, string(text)
		}
		nodetest.Await(t, "all replicas have caught up", func() bool { status, _ := get("/shards", "", false); return status == http.StatusOK })
		for _, tc := range []struct {
			path, user string
			lines      int
		}{{"/shards", "", 0}, {"/shards", "reader", 1}, {"/metrics", "", 1}} { // a probe is no refusal
			before := len(audit.since(0))
			get(tc.path, tc.user, tc.user != "")
			if lines := audit.since(before); len(lines) != tc.lines {
				t.Errorf("%s, %q: the audit log has %q, want %d lines", tc.path, tc.user, lines, tc.lines)
			}
		}
		const ok, unknown, denied = http.StatusOK, http.StatusUnauthorized, http.StatusForbidden
		for _, tc := range []struct {
			path                       string
			nobody, reader, operator   int
			nobodysBody, operatorsBody bool
		}{
			{"/healthz", ok, ok, ok, true, true},
			{"/readyz", ok, ok, ok, true, true},
			{"/shards", ok, ok, ok, false, true},
			{"/readyz?verbose", unknown, denied, ok, true, true},
			{"/metrics", unknown, denied, ok, true, true},
			{"/debug/pprof/cmdline", unknown, denied, ok, true, true},
		} {
			if status, body := get(tc.path, "", false); status != tc.nobody || body != "" != tc.nobodysBody {
				t.Errorf("%s, nobody: %d %q", tc.path, status, body)
			}
			for _, withToken := range []bool{false, true} {
				if status, body := get(tc.path, "reader", withToken); status != tc.reader {
					t.Errorf("%s, reader, token %v: %d %q", tc.path, withToken, status, body)
				}
				if status, body := get(tc.path, "operator", withToken); status != tc.operator || body != "" != tc.operatorsBody {
					t.Errorf("%s, operator, token %v: %d %q", tc.path, withToken, status, body)
				}
			}
		}
	})
}
