package main

import (
	"os"
	"path/filepath"
	"testing"
)

// podmanSettings need no systemd. Podman's own ulimits exceed what many virtual machines allow.
const podmanSettings = `
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
`

// startPodman returns a podman with empty storage, which serves Docker's API in a new sandbox.
func startPodman(t *testing.T) tool {
	t.Helper()
	need(t, "podman", "podman, netavark and aardvark-dns")
	need(t, "runc", "runc")
	need(t, "iptables", "iptables")
	dir := t.TempDir()
	settings := filepath.Join(dir, "containers.conf")
	if err := os.WriteFile(settings, []byte(podmanSettings), 0o644); err != nil {
		t.Fatal(err)
	}
	if len(podmanCgroups()) == 0 { // Otherwise they belong to another podman.
		t.Cleanup(func() {
			for _, group := range podmanCgroups() {
				if err := os.Remove(group); err != nil && !os.IsNotExist(err) {
					t.Log(err)
				}
			}
		})
	}
	const socket = "unix:///run/podman.sock"
	s := newSandbox(t)
	s.env = append(s.env, "CONTAINERS_CONF="+settings, "DOCKER_HOST="+socket)
	podman := s.tool("podman", "--root", filepath.Join(dir, "storage"), "--runtime", "runc", "--cgroup-manager", "cgroupfs")
	podman.start("system", "service", "--time", "0", socket)
	s.tool("podman", "--url", socket).await("version")
	return podman
}

// podmanCgroups lists podman's control groups, which outlive a sandbox. Children come first.
func podmanCgroups() (groups []string) {
	for _, group := range []string{"/libpod_parent/libpod-*", "/libpod_parent/conmon", "/libpod_parent"} {
		for _, hierarchy := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/*"} {
			found, _ := filepath.Glob(hierarchy + group) // The patterns are valid.
			groups = append(groups, found...)
		}
	}
	return groups
}
