package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/usertoken"
)

// loadCredentials loads the target's certificate or token. Nodes ignore the token of a client
// that presents a certificate, so --token-file leaves only the CA of a configured certificate.
func (a *app) loadCredentials() (err error) {
	t := &a.target
	switch tokenFile := cmp.Or(t.TokenFile, a.getenv(config.EnvTokenFile)); {
	case t.Certs == "" || a.flags.certs != "":
	case a.flags.tokenFile != "":
		t.TLSCA, t.Certs = certs.FilesIn(t.Certs, certs.User).Authorities, ""
	case tokenFile != "":
		a.note("warning: the token in %s is ignored in favor of the certificate in %s; pass --token-file to use it", tokenFile, t.Certs)
	}
	if a.security, err = a.securityOf(*t); err != nil || t.TokenFile == "" {
		return err
	}
	token, err := textfile.ReadFile(t.TokenFile)
	if _, _, isToken := usertoken.Read(t.TokenFile); err != nil && isToken { // err would repeat it
		return errors.New("cannot read the token file, whose name looks like a token: pass the name of a file that contains the token")
	}
	if err != nil {
		return err
	}
	a.token = strings.TrimSpace(string(token))
	if _, _, ok := usertoken.Read(a.token); !ok {
		a.note("warning: %s does not contain a token; kvctl user token NAME creates one", t.TokenFile)
	}
	return nil
}
