//go:build linux

package network

import (
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/tests/harness"
)

// startHAProxy runs deploy/haproxy.cfg with the current addresses of the first three nodes.
func (c *cluster) startHAProxy(flags ...string) process {
	balancer := c.lan.address(balancerHost)
	config := strings.NewReplacer(
		"10.0.0.1:", c.nodes[0].ip+":",
		"10.0.0.2:", c.nodes[1].ip+":",
		"10.0.0.3:", c.nodes[2].ip+":",
		"10.0.0.100:", balancer+":",
		"/etc/haproxy/ringfort-ca.crt", filepath.Join(c.dir, "certs/ca.crt"),
	).Replace(readFile(c.t, filepath.Join(deployDir, "haproxy.cfg")))
	file := c.save("haproxy.cfg", config)
	run(c.t, exec.Command("haproxy", "-c", "-f", file))
	proxy := spawn(c.t, c.logFile("haproxy"), exec.Command("haproxy", append([]string{"-db", "-f", file}, flags...)...))
	harness.Eventually(c.t, "HAProxy forwards connections", stepTimeout, func() bool {
		conn, err := c.dial(c.t.Context(), balancer+":"+redisPort)
		return err == nil && conn.Close() == nil
	})
	return proxy
}
