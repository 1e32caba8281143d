package cli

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

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/endpoints"
)

// certFlags are those of the commands that make certificates.
type certFlags struct {
	dir, valid string
}

// firstUser is the user that create makes.
const firstUser = "root"

// loopback is in the certificate of every node, for health checks on its machine.
var loopback = []string{"localhost", "127.0.0.1", "::1"}

func (a *app) certCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "cert", Short: "Make, renew and show certificates of nodes and users",
		Long: `Make, renew and show certificates of nodes and users. Those who have them start
nodes with kvnode --certs DIR and talk to these with kvctl --certs DIR; nobody else is
served. Three commands make a cluster of three:

  kvctl cert create --hosts 10.0.0.1,10.0.0.2,10.0.0.3
  kvnode --certs certs/10.0.0.1 --listen 10.0.0.1:7401 …      on each host
  kvctl --certs certs/root cluster init`}
	var f certFlags
	making := []*cobra.Command{a.certCreateCommand(&f), a.certNodeCommand(&f), a.certUserCommand(&f), a.certRenewCommand(&f)}
	for _, c := range making {
		c.Flags().StringVar(&f.dir, "dir", "certs", "directory of the authority and of all certificates")
		c.Flags().StringVar(&f.valid, "valid", "365d", "how long certificates are valid")
	}
	return parent(cmd, append(making, a.certShowCommand())...)
}

func (f *certFlags) period() (certs.Period, error) {
	d, err := parseDuration(f.valid)
	if err != nil || d <= 0 {
		return certs.Period{}, usageErrorf("", "--valid: %q is not a duration such as 365d", f.valid)
	}
	return certs.Lasting(time.Now(), d), nil
}

// openCerts reads the authority that create has made.
func (a *app) openCerts(f *certFlags) (*certs.Store, certs.Period, error) {
	valid, err := f.period()
	if err != nil {
		return nil, valid, err
	}
	store, err := certs.Open(f.dir)
	if err != nil {
		return nil, valid, a.caError(f.dir, err)
	}
	return store, valid, nil
}

// caError adds the next step to an error from opening the CA in dir.
func (a *app) caError(dir string, err error) error {
	var hint string
	switch {
	case errors.Is(err, certs.ErrNoCAKey):
		hint = "put ca.key back; if it is lost, rotate the CA with kvctl cert renew --new-ca (docs/security.md)"
	case errors.Is(err, fs.ErrNotExist):
		hint = "kvctl cert create --hosts HOST,… makes an authority; its key is needed to sign others"
		if c, err := new(localFlags).cluster(a); err == nil && c.Certs() != "" {
			hint = "that of the local cluster is in --dir " + shellQuote(filepath.Dir(c.Certs()))
		}
	}
	return &commandError{code: exitOther, err: fmt.Errorf("the authority in --dir %s: %w", dir, err), hint: hint}
}

func (a *app) certCreateCommand(f *certFlags) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "create --hosts HOST,…",
		Short: "Make an authority, a certificate for each host, and one for the user root",
		Long: `Make an authority, a certificate for each host, and one for the user root, each in a
directory of its name. Copy to each host its directory and nothing else: whoever has
ca.key can make certificates for everybody.

A host is the name or address in the node's --listen or --advertise. With a port, or
else 7401, it is kept for kvctl --certs, which then needs no --endpoints.

What there is already stays: repeat the command with more hosts to add them. An
authority of your own signs, if its certificate and key are ca.crt and ca.key there.`,
		Example: "  kvctl cert create --hosts 10.0.0.1,10.0.0.2,10.0.0.3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			valid, err := f.period()
			if err != nil {
				return err
			}
			if len(hosts) == 0 {
				return usageErrorf("usage: "+cmd.UseLine(), "--hosts names no host")
			}
			addresses, err := endpoints.Parse(strings.Join(hosts, ","))
			if err != nil {
				return usageErrorf("", "--hosts: %w", err)
			}
			return a.createCerts(f.dir, addresses, valid)
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "hosts", nil, "names or addresses that nodes are reached at, with or without port")
	return cmd
}

func (a *app) createCerts(dir string, addresses []string, valid certs.Period) error {
	store, made, err := certs.Create(dir, certs.Lasting(time.Now(), certs.AuthorityLife))
	if err != nil {
		return a.caError(dir, err)
	}
	if !made {
		a.note("%s has an authority: it signs", dir)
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
	if err := a.printCerts([]string{dir}); err != nil {
		return err
	}
	a.note("copy each node's directory to its host, and keep %s to yourself", filepath.Join(dir, "ca.key"))
	return nil
}

func (a *app) certNodeCommand(f *certFlags) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "node NAME",
		Short: "Make a certificate for one more node",
		Long: `Make a certificate for a node, in a directory of its name, and replace the one that it
had. Without --hosts the name is the host that the node is reached at.`,
		Example: "  kvctl cert node 10.0.0.4\n  kvctl cert node n4 --hosts 10.0.0.4,n4.example.com",
		Args:    arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(hosts) == 0 {
				hosts = args
			}
			return a.issue(f, certs.Identity{Kind: certs.Node, Name: args[0]}, slices.Concat(hosts, loopback))
		},
	}
	cmd.Flags().StringSliceVar(&hosts, "hosts", nil, "names and addresses that the node is reached at; its name if left out")
	return cmd
}

func (a *app) certUserCommand(f *certFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "user NAME",
		Short: "Make a certificate for a user: a person or a program",
		Long: `Make a certificate for a user, in a directory of its name, and replace the one that it
had. What the user may do kvctl role and kvctl user say; root may do everything.`,
		Example: "  kvctl cert user billing",
		Args:    arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			err := a.issue(f, certs.Identity{Kind: certs.User, Name: args[0]}, nil)
			if err == nil && args[0] != firstUser {
				a.note("what the user may do is another matter: kvctl user set %s --roles ROLE", args[0])
			}
			return err
		},
	}
}

func (a *app) issue(f *certFlags, holder certs.Identity, hosts []string) error {
	if err := holder.Check(); err != nil {
		return usageErrorf("", "NAME: %w", err)
	}
	store, valid, err := a.openCerts(f)
	if err != nil {
		return err
	}
	dir, err := store.Issue(holder, hosts, valid)
	if err != nil {
		return err
	}
	return a.printCerts([]string{dir})
}

func (a *app) certRenewCommand(f *certFlags) *cobra.Command {
	var newCA, dropCA bool
	cmd := &cobra.Command{
		Use:   "renew [NAME…]",
		Short: "Make new certificates for the same nodes and users, or a new authority",
		Long: `Make a new key and certificate for the named nodes and users, or for all. Copy the
directories to where the old ones are: nodes take them over within seconds, without a
restart.

To change the authority as well, in three steps, with a copy of all directories after
each: --new-ca makes another one, which everybody then trusts beside the old one; renew
makes certificates of the new one; --drop-old-ca has nobody trust the old one any more,
and with it none of its certificates. The key that nodes encrypt gossip with changes in
the same steps. These steps do not need the old CA key, so they also replace a lost one.`,
		Example: "  kvctl cert renew\n  kvctl cert renew 10.0.0.1 root\n  kvctl cert renew --new-ca",
		Args:    cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if newCA && dropCA || (newCA || dropCA) && len(args) > 0 {
				return usageErrorf("", "--new-ca and --drop-old-ca are steps of their own, for all nodes and users")
			}
			if newCA {
				if err := certs.Rotate(f.dir, certs.Lasting(time.Now(), certs.AuthorityLife)); err != nil {
					return a.caError(f.dir, err)
				}
				return a.printCerts([]string{f.dir})
			}
			store, valid, err := a.openCerts(f)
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
			return a.printCerts([]string{f.dir})
		},
	}
	cmd.Flags().BoolVar(&newCA, "new-ca", false, "make another authority, trusted beside the old one")
	cmd.Flags().BoolVar(&dropCA, "drop-old-ca", false, "trust the newest authority alone")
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
	known := inWords(holders, func(h certs.Holder) string { return h.Name })
	for _, name := range names {
		if !slices.Contains(known, name) {
			return &commandError{code: exitNotFound, err: fmt.Errorf("%q has no certificate: there are %s", name, strings.Join(known, ", "))}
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
