package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testcert"
)

// What others would refuse, or what cannot be used at all, is found before a node starts.
func TestCheckCertificates(t *testing.T) {
	cert, key := testcert.Write(t, "10.0.0.1", "n1.test")
	other, otherKey := testcert.Write(t, "10.0.0.1")
	nameless, namelessKey := testcert.Write(t)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name  string
		tls   [3]string // certificate, key, authorities
		reach string    // --advertise
		now   time.Time
		want  string // in the error; empty: there is none
	}{
		{"good", [3]string{cert, key, cert}, "10.0.0.1:7401", now, ""},
		{"by name", [3]string{cert, key, cert}, "n1.test:7401", now, ""},
		{"the system's authorities", [3]string{cert, key}, "10.0.0.1:7401", now, ""},
		{"without TLS", [3]string{}, "10.0.0.1:7401", now, ""},
		{"where it listens", [3]string{cert, key, cert}, "", now, "127.0.0.1"},
		{"ended", [3]string{cert, key}, "10.0.0.1:7401", now.AddDate(100, 0, 0), "expired"},
		{"not begun", [3]string{cert, key, cert}, "10.0.0.1:7401", now.AddDate(-50, 0, 0), "not yet valid"},
		{"another address", [3]string{cert, key, cert}, "10.0.0.2:7401", now, "valid for 10.0.0.1, not 10.0.0.2"},
		{"another name", [3]string{cert, key}, "n2.test:7401", now, "valid for n1.test, not n2.test"},
		{"no name", [3]string{nameless, namelessKey}, "n1.test:7401", now, "n1.test"},
		{"another's key", [3]string{cert, otherKey, cert}, "10.0.0.1:7401", now, "--tls-key " + otherKey},
		{"another's authorities", [3]string{cert, key, other}, "10.0.0.1:7401", now, "unknown authority"},
		{"a key for authorities", [3]string{cert, key, key}, "10.0.0.1:7401", now, "--tls-ca " + key + " contains no PEM certificate"},
		{"no certificate there", [3]string{cert + "x", key}, "10.0.0.1:7401", now, "--tls-cert: open"},
		{"no key there", [3]string{cert, key + "x"}, "10.0.0.1:7401", now, "--tls-key: open"},
		{"no authorities there", [3]string{cert, key, cert + "x"}, "10.0.0.1:7401", now, "--tls-ca: open"},
	} {
		config := &Config{Listen: "127.0.0.1:7401", Advertise: c.reach, TLSCert: c.tls[0], TLSKey: c.tls[1], TLSCA: c.tls[2]}
		err := config.CheckCertificates(c.now)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

// A directory of certificates has the key for gossip, which may then be reached from other
// machines.
func TestGossipIsEncryptedWithCertificates(t *testing.T) {
	dir := filepath.Join(testcert.Dir(t, []string{"10.0.0.1"}, nil), "10.0.0.1")
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	parse := func(more ...string) (*Config, error) {
		return Parse(append([]string{"--certs", dir, "--listen", "10.0.0.1:7401", "--gossip-listen", "10.0.0.1:7501"}, more...), sources(nil, nil))
	}
	c, err := parse()
	if err == nil {
		err = c.CheckCertificates(now)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "gossip.key")); err != nil {
		t.Fatal(err)
	}
	if err := c.CheckCertificates(now); err == nil || !strings.Contains(err.Error(), "has no gossip.key to encrypt gossip with") {
		t.Errorf("without the key: %v", err)
	}
	if c, err = parse("--insecure"); err == nil {
		err = c.CheckCertificates(now)
	}
	if err != nil {
		t.Error(err)
	}
}
