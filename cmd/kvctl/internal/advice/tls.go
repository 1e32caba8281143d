package advice

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/ringfort/ringfort/internal/certs"
)

// handshakeTimeout is how long a hint may take to find out that nodes speak TLS.
const handshakeTimeout = 500 * time.Millisecond

// tlsHint tries the handshake again, with one endpoint after the other, and says what to do
// about how it ends; empty if it says nothing. Nothing else is sent over these connections.
func (a Advisor) tlsHint() string {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	security := a.Cluster.Security
	if !a.Cluster.Target.TLS() {
		// Who it is does not matter here, and is checked once --certs or --tls-ca is given.
		security = credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})
	}
	for _, address := range a.Cluster.Target.Endpoints {
		conn, err := a.Cluster.Connect(ctx, address)
		if err != nil {
			continue
		}
		_, _, err = security.ClientHandshake(ctx, address, conn)
		conn.Close()
		if hint := a.handshakeHint(err); hint != "" {
			return hint
		}
	}
	return ""
}

func (a Advisor) handshakeHint(err error) string {
	var (
		plain     tls.RecordHeaderError
		name      x509.HostnameError
		authority x509.UnknownAuthorityError
		invalid   x509.CertificateInvalidError
	)
	switch {
	case !a.Cluster.Target.TLS():
		if err == nil {
			return "the nodes require TLS: pass their CA with --tls-ca, or your certificate directory with --certs (see kvctl cert)"
		}
	case errors.As(err, &plain):
		return "the nodes do not use TLS: remove --tls-ca and --certs, RINGFORT_TLS_CA and RINGFORT_CERTS, and the context's tls_ca and certs"
	case errors.As(err, &name):
		return fmt.Sprintf("the node's certificate is valid for %s: use such a name in --endpoints, or issue a certificate for %s with kvctl cert node NAME --hosts HOST,…",
			strings.Join(certs.HostsOf(name.Certificate), ", "), name.Host)
	case errors.As(err, &authority):
		return "a different CA signed the node's certificate: --certs or --tls-ca must use the cluster's CA; kvctl cert show HOST:PORT shows the issuer"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "the node's certificate is expired or not yet valid: issue a new one with kvctl cert renew; if kvctl cert show reports it as valid, compare the clocks"
	}
	return ""
}
