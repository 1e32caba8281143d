package config

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
)

const day = 24 * time.Hour

var issuedAt = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// issued is a certificate from an external issuer, with its key.
type issued struct {
	*x509.Certificate
	key ed25519.PrivateKey
}

// issue signs a certificate; without a parent it is self-signed.
func issue(t *testing.T, parent *issued, life time.Duration, template *x509.Certificate) *issued {
	t.Helper()
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.NotBefore, template.NotAfter = issuedAt, issuedAt.Add(life)
	parent = cmp.Or(parent, &issued{template, key})
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Certificate, public, parent.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &issued{cert, key}
}

func caTemplate(name string, usages ...x509.ExtKeyUsage) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: usages}
}

func nodeTemplate(usages ...x509.ExtKeyUsage) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: "leaf"}, DNSNames: []string{"n1.test"}, ExtKeyUsage: usages,
		URIs: []*url.URL{{Scheme: "ringfort", Host: "node", Path: "/n1"}},
	}
}

func setOf(t *testing.T, chain, roots []*issued) *certs.Set {
	t.Helper()
	encode := func(all []*issued) (text []byte) {
		for _, c := range all {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
		}
		return text
	}
	key, err := x509.MarshalPKCS8PrivateKey(chain[0].key)
	if err != nil {
		t.Fatal(err)
	}
	set, err := certs.NewSet(encode(chain), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), encode(roots))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestMutualTLSRequiresBothKeyUsages(t *testing.T) {
	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	root := issue(t, nil, 3650*day, caTemplate("root"))
	for name, tc := range map[string]struct {
		ca, leaf *x509.Certificate
		certsDir string
		missing  string
	}{
		"both":               {caTemplate("ca"), nodeTemplate(server, client), "certs", ""},
		"unrestricted":       {caTemplate("ca"), nodeTemplate(), "certs", ""},
		"server only":        {caTemplate("ca"), nodeTemplate(server), "certs", "clientAuth"},
		"client only":        {caTemplate("ca"), nodeTemplate(client), "certs", "key usage"},
		"restricted CA":      {caTemplate("ca", server), nodeTemplate(server, client), "certs", "clientAuth"},
		"without mutual TLS": {caTemplate("ca"), nodeTemplate(server), "", ""},
	} {
		ca := issue(t, root, 3650*day, tc.ca)
		set := setOf(t, []*issued{issue(t, ca, day, tc.leaf), ca}, []*issued{root})
		err := (&Config{Listen: "n1.test:7401", Certs: tc.certsDir}).Refused(set, issuedAt)
		if (err == nil) != (tc.missing == "") || err != nil && !strings.Contains(err.Error(), tc.missing) {
			t.Errorf("%s: got %v, want %q", name, err, tc.missing)
		}
	}
}

func TestExpiryIsTheEarliestInTheVerifiedChain(t *testing.T) {
	root, old := issue(t, nil, 3650*day, caTemplate("root")), issue(t, nil, 2*day, caTemplate("old root"))
	intermediate := issue(t, root, day, caTemplate("intermediate"))
	leaf := func(ca *issued) *issued { return issue(t, ca, 365*day, nodeTemplate()) }
	for name, tc := range map[string]struct {
		chain, roots []*issued
		want         string
	}{
		"intermediate":         {[]*issued{leaf(intermediate), intermediate}, []*issued{root}, "intermediate"},
		"unknown root":         {[]*issued{leaf(intermediate), intermediate}, nil, "intermediate"},
		"old root in a bundle": {[]*issued{leaf(old)}, []*issued{root, old}, "old root"},
		"unused old root":      {[]*issued{leaf(root)}, []*issued{root, old}, "leaf"},
		"unused intermediate":  {[]*issued{leaf(root), intermediate}, []*issued{root}, "leaf"},
	} {
		set, soon := setOf(t, tc.chain, tc.roots), tc.want != "leaf"
		if got := set.Ends().Subject.CommonName; got != tc.want || set.Renew(issuedAt) != soon {
			t.Errorf("%s: %q expires first, want %q; renewal due: %t", name, got, tc.want, set.Renew(issuedAt))
		}
		if err := (&Config{Listen: "n1.test:7401"}).Refused(set, issuedAt.Add(3*day)); (err != nil) != soon {
			t.Errorf("%s: after three days: %v", name, err)
		}
	}
}
