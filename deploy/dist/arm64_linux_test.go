package main

import (
	"fmt"
	"path/filepath"
	"testing"
)

// Three emulated nodes form a cluster, serve while one is dead, and take it back.
func TestTheArm64ProgramsFormACluster(t *testing.T) {
	need(t, "qemu-aarch64", "qemu-user")
	r, data := made, t.TempDir()
	r.out = t.TempDir()
	s := newSandbox(t)
	if err := r.make([]string{"linux/arm64"}); err != nil {
		t.Fatal(err)
	}
	dir := unpackedArchive(t, r, platform{os: "linux", arch: "arm64"})
	kvnode := s.tool("qemu-aarch64", filepath.Join(dir, "kvnode"))
	kvctl := s.tool("qemu-aarch64", filepath.Join(dir, "kvctl"), "--timeout", "1m")
	start := func(i int) (kill func()) {
		name := fmt.Sprint("n", i)
		return kvnode.start("--name", name, "--data-dir", filepath.Join(data, name), "--join", endpoints,
			"--listen", fmt.Sprint("127.0.0.1:", 7400+i), "--gossip-listen", fmt.Sprint("127.0.0.1:", 7500+i))
	}
	kill := start(1)
	start(2)
	start(3)
	kvctl.run("cluster", "init", "--wait")
	writeKeys(kvctl, "first")
	checkCluster(kvctl, "first")

	kill()
	writeKeys(kvctl, "without n1")
	start(1)
	checkCluster(kvctl, "without n1")
}
