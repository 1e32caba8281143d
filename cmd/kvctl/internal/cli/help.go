package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
)

// strictHelp makes `kvctl help` refuse what it has no help for: cobra's prints
// the usage of kvctl and calls it a success.
func strictHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() != "help" {
			continue
		}
		cmd.Run = nil
		cmd.RunE = func(_ *cobra.Command, args []string) error {
			about, rest, err := root.Find(args)
			if err == nil && len(rest) > 0 && about.HasSubCommands() {
				return unknownVerb(about, rest[0])
			}
			if err != nil {
				return err
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		}
	}
}

const environmentHelp = `Settings come from flags, else the environment, else the context file, else
defaults.

  flag         environment           context file  default
  --endpoints  ` + config.EnvEndpoints + `    endpoints     ` + config.DefaultEndpoint + `
  --context    ` + config.EnvContext + `      current
  --certs      ` + config.EnvCerts + `        certs         (no TLS)
  --tls-ca     ` + config.EnvTLSCA + `       tls_ca        (no TLS)
  --token-file ` + config.EnvTokenFile + `   token_file    (none)
  --timeout    ` + config.EnvTimeout + `                    10s
  -o           ` + config.EnvOutput + `                     ` + config.DefaultOutput + `

--context outranks ` + config.EnvEndpoints + `.

The context file is ` + config.EnvConfig + `, else ringfort/config.json in the user's
configuration directory ($XDG_CONFIG_HOME, else ~/.config on Linux,
~/Library/Application Support on macOS, %AppData% on Windows). It holds named
contexts:

  {"format": 1, "current": "lab",
   "contexts": {"lab": {"endpoints": ["10.0.0.1:7401", "10.0.0.2:7401"]}}}

A context may have a "cluster_id": then a node of another cluster is refused.
kvctl cluster init leaves one that has it, kvctl cluster context NAME writes one.

Whether nodes speak TLS goes with their endpoints: a context's "certs" or "tls_ca",
absolute paths, are for its own endpoints, ` + config.EnvCerts + ` and ` + config.EnvTLSCA + `
for those from elsewhere, --certs and --tls-ca for any. --certs is the directory of
a user, which kvctl cert makes: the user's certificate, its key and the authorities
that signed those of the nodes. kvctl cert create leaves the nodes' addresses there
too, for when no endpoints are named. --tls-ca is a file (PEM) with the authorities
alone, for nodes that ask for no certificate, or for who has a token of kvctl user token,
in the file --token-file; system stands for those that this machine trusts.
--token-file takes precedence over a certificate from a context or the environment.

kvctl local up adds the context "local" and makes it current. kvctl local down
gives it back to the local cluster that had it before, or else removes it and
makes the former context current again. last_local_dir is the directory that
kvctl local up goes back to.`
