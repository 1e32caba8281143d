package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/platform"
)

// Names of files in the directory of a holder, and of an authority.
const (
	AuthorityFile = "ca.crt"
	authorityKey  = "ca.key"
	certEnding    = ".crt"
	keyEnding     = ".key"
)

// Files name what a Set is read from. Authorities may be empty, for those of the system.
type Files struct{ Cert, Key, Authorities string }

// FilesIn are the files of a node or a user in its directory.
func FilesIn(dir string, kind Kind) Files {
	return Files{
		Cert: filepath.Join(dir, string(kind)+certEnding), Key: filepath.Join(dir, string(kind)+keyEnding),
		Authorities: filepath.Join(dir, AuthorityFile),
	}
}

// Exposed reports whether everybody on this machine can read the key. Secrets that something
// else has put there are often like that, so it is no error.
func (f Files) Exposed() bool {
	info, err := os.Stat(f.Key)
	return err == nil && platform.WorldReadable(info)
}

// Set is what one holder has. It does not change.
type Set struct {
	// Own is the holder's certificate, with those that lead to its authority, and its key.
	Own tls.Certificate
	// Holder is whom it names.
	Holder Identity
	// Authorities are trusted; nil: those of the system.
	Authorities []*x509.Certificate
	// GossipKeys are a node's; the first one encrypts.
	GossipKeys [][]byte

	pool *x509.CertPool
	ends func() *x509.Certificate // firstToExpire, computed once
}

// ErrNoAuthority means that a file of authorities holds none.
var ErrNoAuthority = errors.New("the CA file contains no PEM certificate")

// NewSet puts a set together from files' contents; authorities nil are those of the system.
func NewSet(cert, key, authorities []byte) (*Set, error) {
	own, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	s := &Set{Own: own}
	s.ends = sync.OnceValue(s.firstToExpire)
	if s.Holder, err = IdentityOf(own.Leaf); err != nil {
		return nil, err
	}
	if authorities != nil {
		if s.Authorities, err = ReadCertificates(authorities); err != nil {
			return nil, ErrNoAuthority
		}
		s.pool = x509.NewCertPool()
		for _, authority := range s.Authorities {
			s.pool.AddCert(authority)
		}
	}
	return s, nil
}

// Equal reports whether two sets have the same certificates and keys.
func (s *Set) Equal(other *Set) bool {
	same := func(a, b *x509.Certificate) bool { return a.Equal(b) }
	return s.Own.Leaf.Equal(other.Own.Leaf) && slices.EqualFunc(s.Own.Certificate, other.Own.Certificate, bytes.Equal) &&
		slices.EqualFunc(s.Authorities, other.Authorities, same) && slices.EqualFunc(s.GossipKeys, other.GossipKeys, bytes.Equal)
}

// Load reads the set of a node or a user from its directory.
func Load(dir string, kind Kind) (*Set, error) {
	files, err := FilesIn(dir, kind), error(nil)
	var texts [3][]byte
	for i, path := range []string{files.Cert, files.Key, files.Authorities} {
		if texts[i], err = bounded.ReadText(path); err != nil {
			return nil, missing(dir, kind, err)
		}
	}
	s, err := NewSet(texts[0], texts[1], texts[2])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", files.Cert, err)
	}
	if bytes.Count(texts[2], []byte("-----BEGIN "+certBlock+"-")) > bytes.Count(texts[2], []byte("-----END "+certBlock+"-----")) {
		return nil, fmt.Errorf("%s is truncated in the middle of a certificate: copy it again", files.Authorities)
	}
	if s.Holder.Kind != kind {
		return nil, fmt.Errorf("%s is the certificate of %s, not of a %s: %s", files.Cert, s.Holder, kind, remedy(kind))
	}
	if kind == Node {
		s.GossipKeys, err = gossipKeysIn(dir)
	}
	return s, err
}

// missing says what to do about a file that cannot be read. If it is not there most likely the
// directory is that of a holder of the other kind, or that with the authority and all holders.
func missing(dir string, kind Kind, err error) error {
	if errors.Is(err, os.ErrPermission) { // copied by root, for a node that is not
		return fmt.Errorf("%w: the directory and its files must be owned by the user that runs this program (chown -R)", err)
	}
	if other := otherKind(kind); exists(FilesIn(dir, other).Cert) && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s contains a %s certificate, but a %s certificate is required: %s", dir, other, kind, remedy(kind))
	}
	if exists(filepath.Join(dir, authorityKey)) {
		return fmt.Errorf("%s contains the CA key but no %s%s: specify the subdirectory of one %s", dir, kind, certEnding, kind)
	}
	return fmt.Errorf("%w: %s", err, remedy(kind))
}

func otherKind(kind Kind) Kind {
	if kind == User {
		return Node
	}
	return User
}

func remedy(kind Kind) string { return fmt.Sprintf("create one with kvctl cert %s NAME", kind) }

// Verify checks a certificate chain that the other side has shown, against this set's
// authorities, and returns whom it names.
func (s *Set) Verify(shown []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) (Identity, error) {
	if _, err := shown[0].Verify(verifyOptions(s.pool, shown, usage, now)); err != nil {
		return Identity{}, err
	}
	return IdentityOf(shown[0])
}

// VerifyOwn checks the set's own certificate as those would who reach its holder at a host;
// empty: at any. Authorities of the system are not asked: who signed it is checked by those
// who know.
func (s *Set) VerifyOwn(host string, now time.Time) error {
	options := verifyOptions(s.pool, s.presented(), x509.ExtKeyUsageServerAuth, now)
	options.DNSName = host
	if s.Holder.Kind == User {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	if options.Roots == nil {
		options.Roots = x509.NewCertPool()
	}
	_, err := s.Own.Leaf.Verify(options)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown && s.pool == nil {
		return nil
	}
	return err
}

// fullRecords keeps TLS from cutting the first messages of a connection into small records. An echo test
// would then fill no jumbo frame, and miss an MTU black hole (docs/design/failures.md).
const fullRecords = true

// Server is the configuration of one side that is dialled: it shows the set's certificate,
// and asks for one that it does not check. TLS could refuse only without a word why.
func (s *Set) Server(protocols ...string) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{s.Own}, MinVersion: tls.VersionTLS13, NextProtos: protocols,
		ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true,
		DynamicRecordSizingDisabled: fullRecords,
	}
}

// Client is the configuration of one side that dials: it wants a certificate that names the
// server, and shows its own if it is asked for one.
func (s *Set) Client(server string, protocols ...string) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{s.Own}, MinVersion: tls.VersionTLS13, NextProtos: protocols, RootCAs: s.pool, ServerName: server,
		DynamicRecordSizingDisabled: fullRecords,
	}
}
