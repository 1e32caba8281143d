package cert

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/internal/text/endpoints"
)

// certFlags are those of the commands that make certificates.
type certFlags struct {
	dir, valid string
}

// firstUser is the user that create makes.
const firstUser = "root"

// loopback is in the certificate of every node, for health checks on its machine.
var loopback = []string{"localhost", "127.0.0.1", "::1"}

// Command returns kvctl cert.
func Command(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "cert", Short: "Issue, renew and inspect certificates for mutual TLS",
		Long: `Issue, renew and inspect the node and user certificates for mutual TLS. Start nodes with kvnode
--certs DIR and connect with kvctl --certs DIR; the nodes then reject unauthenticated clients. To
set up a three-node cluster:

  kvctl cert create --hosts 10.0.0.1,10.0.0.2,10.0.0.3
  kvnode --certs certs/10.0.0.1 --listen 10.0.0.1:7401 …      on each host
  kvctl --certs certs/root cluster init`}
	var f certFlags
	making := []*cobra.Command{certCreateCommand(env, &f), certNodeCommand(env, &f), certUserCommand(env, &f), certRenewCommand(env, &f)}
	for _, c := range making {
		c.Flags().StringVar(&f.dir, "dir", "certs", "directory that holds the CA and all certificates")
		cmdline.RefuseEmpty(c.Flags(), "dir", "omit --dir to use the directory certs")
		c.Flags().StringVar(&f.valid, "valid", "365d", "validity period of new certificates")
	}
	return cmdline.Parent(cmd, append(making, certShowCommand(env))...)
}

func (f *certFlags) period() (certs.Period, error) {
	d, err := durations.ParseLifetime(f.valid)
	if err != nil || d <= 0 {
		return certs.Period{}, exit.Usagef("", "--valid: %q is not a duration such as 365d", f.valid)
	}
	return certs.Lasting(time.Now(), d), nil
}

// openCerts reads the authority that create has made.
func openCerts(getenv func(string) string, f *certFlags) (*certs.Store, certs.Period, error) {
	valid, err := f.period()
	if err != nil {
		return nil, valid, err
	}
	store, err := certs.Open(f.dir)
	if err != nil {
		return nil, valid, caError(getenv, f.dir, err)
	}
	return store, valid, nil
}

// caError adds the next step to an error from opening the CA in dir.
func caError(getenv func(string) string, dir string, err error) error {
	var hint string
	switch {
	case errors.Is(err, certs.ErrNoCAKey):
		hint = "put ca.key back; if it is lost, rotate the CA with kvctl cert renew --new-ca (docs/operate/security.md)"
	case errors.Is(err, fs.ErrNotExist):
		hint = "kvctl cert create --hosts HOST,… creates a CA, whose key is needed to sign certificates"
		if c, _, err := contextfile.FindLocal(getenv); err == nil && c.Certs() != "" {
			hint = "to use the CA of the local cluster, pass --dir " + output.ShellQuote(filepath.Dir(c.Certs()))
		}
	}
	return &exit.Error{Code: exit.Other, Err: fmt.Errorf("the CA in --dir %s: %w", dir, err), Hint: hint}
}

func certCreateCommand(env *cmdenv.Env, f *certFlags) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "create --hosts HOST,…",
		Short: "Create a CA and certificates for each host and the user root",
		Long: `Create a CA, a certificate for each host, and a certificate for the user root. Each certificate
goes in a directory named after its holder. Copy only a host's own directory to that host, and
keep ca.key private: anyone who has it can issue a certificate for any node or user.

A host is the name or address in the node's --listen or --advertise, with an optional port (7401
by default). The addresses are saved, so kvctl --certs needs no --endpoints.

Existing certificates are kept, so you can run the command again to add hosts. To use your own CA,
first put its certificate and key in the directory as ca.crt and ca.key.`,
		Example: "  kvctl cert create --hosts 10.0.0.1,10.0.0.2,10.0.0.3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			valid, err := f.period()
			if err != nil {
				return err
			}
			if len(hosts) == 0 {
				return exit.Usagef("usage: "+cmd.UseLine(), "--hosts is required")
			}
			addresses, err := endpoints.Parse(strings.Join(hosts, ","))
			if err != nil {
				return exit.Usagef("", "--hosts: %w", err)
			}
			return createCerts(env, f.dir, addresses, valid)
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "hosts", nil, "host names or addresses of the nodes, with optional ports")
	return cmd
}

func createCerts(env *cmdenv.Env, dir string, addresses []string, valid certs.Period) error {
	store, made, err := certs.Create(dir, certs.Lasting(time.Now(), certs.AuthorityLife))
	if err != nil {
		return caError(env.Getenv, dir, err)
	}
	if !made {
		env.Out.Note("using the existing CA in %s", dir)
	}
	holders := map[certs.Identity][]string{{Kind: certs.User, Name: firstUser}: nil}
	for _, address := range addresses {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return err
		}
		holders[certs.Identity{Kind: certs.Node, Name: host}] = append([]string{host}, loopback...)
	}
	for holder, hosts := range holders {
		if store.Has(holder.Name) {
			continue
		}
		if _, err := store.Issue(holder, hosts, valid); err != nil {
			return fmt.Errorf("%s: %w", holder, err)
		}
	}
	if err := store.AddEndpoints(addresses); err != nil {
		return err
	}
	if err := printCerts(env, []string{dir}); err != nil {
		return err
	}
	env.Out.Note("copy each node's directory to its host, and keep %s private", filepath.Join(dir, "ca.key"))
	return nil
}

func certNodeCommand(env *cmdenv.Env, f *certFlags) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "node NAME",
		Short: "Issue a certificate for a node",
		Long: `Issue a certificate for a node, in a directory named NAME. It replaces any certificate in that
directory. Without --hosts, NAME is also the node's host name or address.`,
		Example: "  kvctl cert node 10.0.0.4\n  kvctl cert node n4 --hosts 10.0.0.4,n4.example.com",
		Args:    cmdline.Arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(hosts) == 0 {
				hosts = args
			}
			return issue(env, f, certs.Identity{Kind: certs.Node, Name: args[0]}, slices.Concat(hosts, loopback))
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "hosts", nil, "host names and addresses of the node (default NAME)")
	return cmd
}

func certUserCommand(env *cmdenv.Env, f *certFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "user NAME",
		Short: "Issue a certificate for a person or an application",
		Long: `Issue a certificate for a user, in a directory named NAME. It replaces any certificate in that
directory. A certificate only identifies the user; grant permissions with kvctl role and kvctl
user. The user root has all permissions.`,
		Example: "  kvctl cert user billing",
		Args:    cmdline.Arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			err := issue(env, f, certs.Identity{Kind: certs.User, Name: args[0]}, nil)
			if err == nil && args[0] != firstUser {
				env.Out.Note("the certificate only identifies the user; if the user has no roles yet, run: kvctl user set %s --roles ROLE", args[0])
			}
			return err
		},
	}
}

func issue(env *cmdenv.Env, f *certFlags, holder certs.Identity, hosts []string) error {
	if err := holder.Check(); err != nil {
		return exit.Usagef("", "NAME: %w", err)
	}
	store, valid, err := openCerts(env.Getenv, f)
	if err != nil {
		return err
	}
	dir, err := store.Issue(holder, hosts, valid)
	if err != nil {
		return err
	}
	return printCerts(env, []string{dir})
}

func certRenewCommand(env *cmdenv.Env, f *certFlags) *cobra.Command {
	var newCA, dropCA bool
	cmd := &cobra.Command{
		Use:   "renew [NAME…]",
		Short: "Renew certificates or rotate the CA",
		Long: `Issue a new key and certificate for the named nodes and users, or for all of them. Copy the new
directories over the old ones; nodes reload them within seconds, without a restart.

To rotate the CA, run these three steps, and distribute all directories after each one:

  kvctl cert renew --new-ca        create a new CA that is trusted alongside the old one
  kvctl cert renew                 issue certificates signed by the new CA
  kvctl cert renew --drop-old-ca   stop trusting the old CA and every certificate that it signed

The same steps rotate the gossip encryption key. They do not need the old CA key, so they also
replace a lost one.`,
		Example: "  kvctl cert renew\n  kvctl cert renew 10.0.0.1 root\n  kvctl cert renew --new-ca",
		Args:    cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if newCA && dropCA || (newCA || dropCA) && len(args) > 0 {
				return exit.Usagef("", "--new-ca and --drop-old-ca are separate steps that apply to all nodes and users, so they cannot be used together or with a NAME")
			}
			if newCA {
				if err := certs.Rotate(f.dir, certs.Lasting(time.Now(), certs.AuthorityLife)); err != nil {
					return caError(env.Getenv, f.dir, err)
				}
				return printCerts(env, []string{f.dir})
			}
			store, valid, err := openCerts(env.Getenv, f)
			if err != nil {
				return err
			}
			if dropCA {
				err = store.DropEarlier()
			} else {
				err = renew(store, args, valid)
			}
			if err != nil {
				return err
			}
			return printCerts(env, []string{f.dir})
		},
	}
	cmd.Flags().BoolVar(&newCA, "new-ca", false, "create a new CA that is trusted alongside the old one")
	cmd.Flags().BoolVar(&dropCA, "drop-old-ca", false, "stop trusting every CA except the newest")
	return cmd
}

// renew makes new certificates for some holders, or for all.
func renew(store *certs.Store, names []string, valid certs.Period) error {
	if err := store.UseNewestGossipKey(); err != nil {
		return err
	}
	holders, err := store.Holders()
	if err != nil {
		return err
	}
	known := output.Strings(holders, func(h certs.Holder) string { return h.Name })
	for _, name := range names {
		if !slices.Contains(known, name) {
			return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%q has no certificate; certificates exist for %s", name, strings.Join(known, ", "))}
		}
	}
	for _, holder := range holders {
		if len(names) > 0 && !slices.Contains(names, holder.Name) {
			continue
		}
		if _, err := store.Issue(holder.Identity, holder.Hosts, valid); err != nil {
			return err
		}
	}
	return nil
}
