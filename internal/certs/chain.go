package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// caNotice is the minimum notice before a CA expires, because rotating one takes planning.
const caNotice = 30 * 24 * time.Hour

// Ends returns the certificate in the holder's chain that expires first: its own, an
// intermediate CA or the root CA.
func (s *Set) Ends() *x509.Certificate { return s.ends() }

// Renew reports whether that certificate is due for renewal: less than a fifth of its lifetime
// is left, or it is a CA that expires within caNotice.
func (s *Set) Renew(now time.Time) bool {
	end := s.Ends()
	left := end.NotAfter.Sub(now)
	return left < end.NotAfter.Sub(end.NotBefore)/5 || end.IsCA && left < caNotice
}

// Usable checks what makes every peer reject a node's chain, whichever name it dials: the
// validity period and the key usages. With mutual TLS the node is also a client.
func (s *Set) Usable(now time.Time, mutual bool) error {
	if end := s.Ends(); now.After(end.NotAfter) {
		return fmt.Errorf("certificate %q expired at %s", end.Subject, end.NotAfter.Format(time.RFC3339))
	}
	if leaf := s.Own.Leaf; now.Before(leaf.NotBefore) {
		return fmt.Errorf("certificate %q is not valid before %s", leaf.Subject, leaf.NotBefore.Format(time.RFC3339))
	}
	// x509 accepts a chain that allows any one of several usages, so each is verified separately.
	switch {
	case s.lacks(x509.ExtKeyUsageServerAuth, now):
		return errors.New("the certificate chain lacks the extended key usage serverAuth")
	case mutual && s.lacks(x509.ExtKeyUsageClientAuth, now):
		return errors.New("the certificate chain lacks the extended key usage clientAuth, which a node needs to connect to its peers")
	}
	return nil
}

func (s *Set) lacks(usage x509.ExtKeyUsage, now time.Time) bool {
	_, err := s.Own.Leaf.Verify(verifyOptions(s.pool, s.presented(), usage, now))
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.IncompatibleUsage
}

// firstToExpire finds the last expiry time at which a chain still verifies. This ignores CAs that
// the chain does not need, and prefers the longest-lived chain if there are several.
func (s *Set) firstToExpire() *x509.Certificate {
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	presented := s.presented()
	candidates := slices.Concat(presented, s.Authorities)
	slices.SortFunc(candidates, byExpiry)
	for _, c := range slices.Backward(candidates) {
		if chains, err := s.Own.Leaf.Verify(verifyOptions(s.pool, presented, x509.ExtKeyUsageAny, c.NotAfter)); err == nil {
			return slices.MinFunc(chains[0], byExpiry)
		}
	}
	// The root is unknown here. Connections also fail once the last trusted CA has expired.
	if len(s.Authorities) > 0 {
		presented = append(presented, slices.MaxFunc(s.Authorities, byExpiry))
	}
	return slices.MinFunc(presented, byExpiry)
}

// presented returns the certificates that the holder sends in a handshake, its own first.
func (s *Set) presented() []*x509.Certificate {
	all := []*x509.Certificate{s.Own.Leaf}
	for _, der := range s.Own.Certificate[1:] {
		if next, err := x509.ParseCertificate(der); err == nil {
			all = append(all, next)
		}
	}
	return all
}

func verifyOptions(roots *x509.CertPool, shown []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) x509.VerifyOptions {
	options := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
	}
	for _, next := range shown[1:] {
		options.Intermediates.AddCert(next)
	}
	return options
}
