package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The steps are those of the manual. The clients run outside the containers, with their defaults.
func TestTheComposeFileFormsACluster(t *testing.T) {
	need(t, "docker-compose", "Docker Compose 2.17 or later")
	dir, example := unpackedArchive(t, made, host), buildReadmeExample(t)
	podman := startPodman(t)
	compose := podman.tool("docker-compose", "-f", filepath.Join(dir, "compose.yaml"))
	kvctl := podman.tool(filepath.Join(dir, "kvctl"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose.run("logs"))
		}
	})

	podman.run("load", "-i", filepath.Join(made.out, made.name(host)+".image.tar"))
	compose.run("up", "-d")
	kvctl.run("cluster", "init", "--wait")
	kvctl.run("put", "greeting", "hi")
	if got := podman.tool(example).run(); got != "hello" {
		t.Errorf("the README's program prints %q", got)
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		// Relaying would hide a wrong advertised address from a put, but this call goes to it.
		kvctl.await("node", "ready", node)
		podman.run("healthcheck", "run", compose.run("ps", "-q", node))
	}
	for port := range strings.SplitSeq(podman.run("port", "--all"), "\n") {
		if !strings.Contains(port, "-> 127.0.0.1:") {
			t.Errorf("%q is not a port on 127.0.0.1", port)
		}
	}

	compose.run("stop", "n1")
	if kvctl.command("node", "ready").Run() == nil {
		t.Fatal("n1 is ready although it was stopped")
	}
	writeKeys(kvctl, "without n1")
	compose.run("start", "n1")
	checkCluster(kvctl, "without n1")

	// The nodes must end up in the new network, not in the one that has stopped.
	compose.run("restart")
	checkCluster(kvctl, "without n1")

	// New containers find the data in the volumes.
	compose.run("down")
	compose.run("up", "-d")
	checkCluster(kvctl, "without n1")

	// Without the volumes, the same steps lead to a new, empty cluster.
	compose.run("down", "-v")
	if left := podman.run("volume", "ls", "-q"); left != "" {
		t.Errorf("these volumes remain: %s", left)
	}
	compose.run("up", "-d")
	kvctl.run("cluster", "init", "--wait")
	kvctl.run("put", "greeting", "hello", "--if-absent")
}

// buildReadmeExample compiles the first Go program that a new user meets.
func buildReadmeExample(t *testing.T) string {
	t.Helper()
	_, rest, found := bytes.Cut(readFile(t, "../../README.md"), []byte("```go\n"))
	if !found {
		t.Fatal("the README has no Go program")
	}
	source, _, _ := bytes.Cut(rest, []byte("```"))
	program := filepath.Join(t.TempDir(), "example")
	if err := os.WriteFile(program+".go", source, 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, nil, "go", "build", "-C", made.root, "-o", program, program+".go")
	return program
}

func TestTheComposeFileNamesTheRightImage(t *testing.T) {
	for path, want := range map[string]string{
		"../compose.yaml": string(imageLine.Find(readFile(t, "../kubernetes.yaml"))),
		filepath.Join(unpacked(t), "usr/share/ringfort/compose.yaml"): "image: ringfort:" + version,
	} {
		if got := string(imageLine.Find(readFile(t, path))); got != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
