package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/usertoken"
)

// loadCredentials loads the target's certificate or token. Nodes ignore the token of a client
// that presents a certificate, so --token-file leaves only the CA of a configured certificate.
func (e *Env) loadCredentials() (err error) {
	t := &e.cluster.Target
	switch tokenFile := cmp.Or(t.TokenFile, e.getenv(config.EnvTokenFile)); {
	case t.Certs == "" || e.flags.certs != "":
	case e.flags.tokenFile != "":
		t.TLSCA, t.Certs = certs.FilesIn(t.Certs, certs.User).Authorities, ""
	case tokenFile != "":
		e.out.note("warning: the token in %s is ignored in favor of the certificate in %s; pass --token-file to use it", tokenFile, t.Certs)
	}
	if e.cluster.Security, err = securityOf(e.out, *t); err != nil || t.TokenFile == "" {
		return err
	}
	token, err := textfile.ReadFile(t.TokenFile)
	if _, _, isToken := usertoken.Read(t.TokenFile); err != nil && isToken { // err would repeat it
		return errors.New("cannot read the token file, whose name looks like a token: pass the name of a file that contains the token")
	}
	if err != nil {
		return err
	}
	e.cluster.Token = strings.TrimSpace(string(token))
	if _, _, ok := usertoken.Read(e.cluster.Token); !ok {
		e.out.note("warning: %s does not contain a token; kvctl user token NAME creates one", t.TokenFile)
	}
	return nil
}

// warnEmptyCredentials warns if a flag is empty, as with an unset variable, and the command
// therefore runs as the user of the context or the environment, who may have more rights.
func (e *Env) warnEmptyCredentials(cmd *cobra.Command) {
	used := cmp.Or(e.cluster.Target.Certs, e.cluster.Target.TokenFile)
	if used == "" || e.flags.certs != "" || e.flags.tokenFile != "" {
		return
	}
	for _, flag := range []string{"certs", "token-file"} {
		if cmd.Flags().Changed(flag) {
			e.out.note("warning: --%s is empty, so the credentials in %s are used", flag, used)
		}
	}
}
