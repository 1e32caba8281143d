//go:build linux

package network

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/tests/harness"
)

// firstNodes is how many of the page's machines form the cluster.
const firstNodes = 3

// setUp follows the page until the cluster is formed.
func (c *cluster) setUp() {
	c.workstation = c.newShell("workstation", nil)
	// The programs are in the PATH already, so the package only has to arrive.
	emptyPackage := filepath.Join(c.workstation.home(), "ringfort_"+version.Next+"_amd64.deb")
	harness.Check(c.t, os.WriteFile(emptyPackage, nil, 0o644))
	c.addNodes(c.page.machines[:firstNodes]...)
	c.formed = c.workstation.follow("form")
}

// addNodes follows the page's first two steps for some of its machines.
func (c *cluster) addNodes(machines ...machine) {
	var added []*node
	for _, m := range machines {
		n := &node{machine: m, host: c.lan.addHost(c.localAddresses(m.address))}
		n.shell = c.newShell(n.ip, n.host)
		n.shell.variables = m.variables + "\n"
		added = append(added, n)
	}
	c.issueCertificates(machines...)
	for _, n := range added {
		c.configured = n.shell.follow("configure")
		c.start(n)
	}
	c.nodes = append(c.nodes, added...)
}

// issueCertificates puts the addresses of some machines in place of the first three, as the page
// tells its reader to do for new machines.
func (c *cluster) issueCertificates(machines ...machine) {
	commands := c.step("certificates")
	for _, separator := range []string{",", " "} {
		first := joinAddresses(c.page.machines[:firstNodes], separator)
		commands = strings.ReplaceAll(commands, first, joinAddresses(machines, separator))
	}
	c.workstation.run(commands)
}

func joinAddresses(machines []machine, separator string) string {
	var addresses []string
	for _, m := range machines {
		addresses = append(addresses, m.address)
	}
	return strings.Join(addresses, separator)
}

var execStart = regexp.MustCompile(`(?m)^ExecStart=(.+)$`)

// start runs the command of deploy/kvnode.service in place of systemd.
func (c *cluster) start(n *node) {
	n.shell.followWithSystemctl("start", "enable --now kvnode")
	unit := execStart.FindStringSubmatch(readFile(c.t, filepath.Join(deployDir, "kvnode.service")))
	if unit == nil {
		c.t.Fatal("kvnode.service has no ExecStart")
	}
	args := strings.Fields(n.shell.localPaths(unit[1]))
	args[0] = filepath.Join(c.programs, args[0])
	n.process = spawn(c.t, c.logFile(n.name), n.command(args...))
}

// reconfigure issues a certificate and writes the configuration for another of the page's addresses.
func (c *cluster) reconfigure(n *node, address string) {
	n.address = address
	n.shell.variables += "IP=" + address + "\n"
	harness.Check(c.t, os.Symlink(n.shell.root, filepath.Join(c.dir, c.localAddresses(address))))
	c.issueCertificates(n.machine)
	n.shell.follow("configure")
}
