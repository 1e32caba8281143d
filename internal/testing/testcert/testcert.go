// Package testcert makes certificates for tests of TLS.
package testcert

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
)

// Always is a period that holds for clocks of tests too.
var Always = certs.Period{
	From: time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC), Until: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
}

// Write makes a certificate for some hosts, names or IP addresses, and its key, as PEM files
// that are gone with the test. It names nobody in particular. Behind it in its file is the
// authority that signed it, so the file is also what to check it against.
func Write(t testing.TB, hosts ...string) (cert, key string) {
	t.Helper()
	authority, err := certs.NewAuthority(Always)
	if err != nil {
		t.Fatal(err)
	}
	certPEM, keyPEM, err := authority.Issue(certs.Identity{}, hosts, Always)
	if err != nil {
		t.Fatal(err)
	}
	authorityPEM, _, err := authority.PEM()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, text := range map[string][]byte{cert: append(certPEM, authorityPEM...), key: keyPEM} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

// Dir makes a store of certificates that is gone with the test: a directory for each node,
// named as its host, and one for each user.
func Dir(t testing.TB, hosts, users []string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	store, _, err := certs.Create(dir, Always)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(holder certs.Identity, hosts ...string) {
		if _, err := store.Issue(holder, hosts, Always); err != nil {
			t.Fatal(err)
		}
	}
	for _, host := range hosts {
		issue(certs.Identity{Kind: certs.Node, Name: host}, host)
	}
	for _, user := range users {
		issue(certs.Identity{Kind: certs.User, Name: user})
	}
	return dir
}
