package cmdenv

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/text/usertoken"
)

// loadCredentials loads the target's certificate or token. Nodes ignore the token of a client
// that presents a certificate, so --token-file leaves only the CA of a configured certificate.
func (e *Env) loadCredentials() (err error) {
	t := &e.Cluster.Target
	switch tokenFile := cmp.Or(t.TokenFile, e.Getenv(config.EnvTokenFile)); {
	case t.Certs == "" || e.Flags.Certs != "":
	case e.Flags.TokenFile != "":
		t.TLSCA, t.Certs = certs.FilesIn(t.Certs, certs.User).Authorities, ""
	case tokenFile != "":
		return exit.Usagef("choose one with --token-file or --certs", "both the token in %s and the certificate in %s are configured, and may belong to different users", tokenFile, t.Certs)
	}
	if e.Cluster.Security, err = TransportCredentials(e.Out, *t); err != nil || t.TokenFile == "" {
		return err
	}
	token, err := bounded.ReadText(t.TokenFile)
	if _, _, isToken := usertoken.Read(t.TokenFile); err != nil && isToken { // err would repeat it
		return errors.New("cannot read the token file, whose name looks like a token: pass the name of a file that contains the token")
	}
	if err != nil {
		return err
	}
	e.Cluster.Token = strings.TrimSpace(string(token))
	if _, _, ok := usertoken.Read(e.Cluster.Token); !ok {
		e.Out.Note("warning: %s does not contain a token; kvctl user token NAME creates one", t.TokenFile)
	}
	return nil
}

// TransportCredentials loads the TLS configuration of a target.
func TransportCredentials(out *output.Printer, target config.Target) (credentials.TransportCredentials, error) {
	if target.Certs != "" {
		if files := certs.FilesIn(target.Certs, certs.User); files.Exposed() {
			out.Note("warning: your private key is readable by all users of this machine; run chmod 600 %s", files.Key)
		}
		security, err := client.LoadCertificates(target.Certs)
		if err != nil {
			return nil, fmt.Errorf("--certs: %w", err)
		}
		return security, nil
	}
	ca := target.TLSCA
	if ca == "" {
		return insecure.NewCredentials(), nil
	}
	settings := &tls.Config{MinVersion: tls.VersionTLS13}
	if ca != config.SystemCA {
		pem, err := bounded.ReadText(ca)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		settings.RootCAs = x509.NewCertPool()
		if !settings.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA file %s contains no PEM certificate", ca)
		}
	}
	return credentials.NewTLS(settings), nil
}
