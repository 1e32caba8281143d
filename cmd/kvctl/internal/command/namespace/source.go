package namespace

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/etcdimport"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/bounded"
)

// sourceFlags are etcdctl's flags for a connection. Their prefix tells them from kvctl's own.
type sourceFlags struct {
	endpoints          []string
	ca, cert, key      string
	user, passwordFile string
}

func (f *sourceFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.endpoints, "from", nil, "`endpoints` of the etcd to copy, as for etcdctl")
	flags.StringVar(&f.ca, "from-cacert", "", "`file` with the CA certificates that verify the source")
	flags.StringVar(&f.cert, "from-cert", "", "`file` with a client certificate for the source")
	flags.StringVar(&f.key, "from-key", "", "`file` with the key of that certificate")
	flags.StringVar(&f.user, "from-user", "", "`name` of a user of the source who may read all keys and leases")
	flags.StringVar(&f.passwordFile, "from-password-file", "", "`file` with the password of that user")
}

func (f *sourceFlags) source() (s etcdimport.Source, err error) {
	plain := slices.ContainsFunc(f.endpoints, func(e string) bool { return strings.HasPrefix(e, "http://") })
	switch {
	case len(f.endpoints) == 0 || slices.Contains(f.endpoints, ""):
		return s, exit.Usagef("pass the etcd's endpoints, such as --from https://etcd1:2379", "--from is missing or has an empty endpoint")
	case (f.cert == "") != (f.key == ""):
		return s, exit.Usagef("", "--from-cert and --from-key need each other")
	case (f.user == "") != (f.passwordFile == ""):
		return s, exit.Usagef("", "--from-user and --from-password-file need each other")
	case plain && f.ca+f.cert != "":
		return s, exit.Usagef("use https://", "--from has an http:// endpoint, which would ignore the certificates")
	}
	s = etcdimport.Source{Endpoints: f.endpoints, User: f.user}
	if s.Password, err = f.password(); err != nil {
		return s, exit.Usagef("", "--from-password-file: %v", err)
	}
	if f.ca+f.cert == "" {
		return s, nil
	}
	s.TLS = &tls.Config{}
	if s.TLS.RootCAs, err = f.authorities(); err != nil {
		return s, exit.Usagef("", "--from-cacert: %v", err)
	}
	if s.TLS.Certificates, err = f.certificates(); err != nil {
		return s, exit.Usagef("", "--from-cert and --from-key: %v", err)
	}
	return s, nil
}

func (f *sourceFlags) password() (string, error) {
	if f.passwordFile == "" {
		return "", nil
	}
	text, err := bounded.ReadText(f.passwordFile)
	password := strings.TrimRight(string(text), "\r\n")
	if err == nil && password == "" {
		err = errors.New("the file is empty")
	}
	return password, err
}

// authorities returns nil for those of the system.
func (f *sourceFlags) authorities() (*x509.CertPool, error) {
	if f.ca == "" {
		return nil, nil
	}
	text, err := bounded.ReadText(f.ca)
	pool := x509.NewCertPool()
	if err == nil && !pool.AppendCertsFromPEM(text) {
		err = errors.New("the file has no certificate in PEM format")
	}
	return pool, err
}

func (f *sourceFlags) certificates() ([]tls.Certificate, error) {
	if f.cert == "" {
		return nil, nil
	}
	cert, err := bounded.ReadText(f.cert)
	if err != nil {
		return nil, err
	}
	key, err := bounded.ReadText(f.key)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	return []tls.Certificate{pair}, err
}
