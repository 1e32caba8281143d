package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// composed is the Compose file of a release, on a machine that has only the image.
type composed struct {
	podman, compose tool
	kvctl           tool // outside the containers, with its defaults
}

func loadImage(t *testing.T) composed {
	t.Helper()
	need(t, "docker-compose", "Docker Compose 2.17 or later")
	dir, podman := unpackedArchive(t, made, host), startPodman(t)
	compose := podman.tool("docker-compose", "-f", filepath.Join(dir, "compose.yaml"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose.run("logs"))
		}
	})
	podman.run("load", "-i", filepath.Join(made.out, made.name(host)+".image.tar"))
	return composed{podman: podman, compose: compose, kvctl: podman.tool(filepath.Join(dir, "kvctl"))}
}

var nodeNumbers = []string{"1", "2", "3"}

// wantOnEveryPort waits until a node serves the key hello to all clients that need no Go.
func (c composed) wantOnEveryPort(node, want string) {
	c.podman.t.Helper()
	curl, redis := c.podman.tool("curl", "-sSf"), c.podman.tool("redis-cli")
	curl.awaitOutput(want, "http://127.0.0.1:760"+node+"/v1/kv/hello")
	curl.awaitOutput(want, "http://localhost:760"+node+"/ui/data/key?key=hello")
	redis.awaitOutput(want, "-p", "770"+node, "GET", "hello")
	redis.awaitOutput(want, "-c", "-p", "780"+node, "GET", "hello")
	redis.awaitOutput("127.0.0.1\n770", "-p", "790"+node, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
	curl.awaitOutput("etcdserver", "http://127.0.0.1:720"+node+"/version")
}

// The steps are those of the manual. No kvctl runs outside the containers.
func TestComposeAloneServesEveryPort(t *testing.T) {
	need(t, "curl", "curl")
	need(t, "redis-cli", "redis-tools")
	c := loadImage(t)
	compose, curl := c.compose, c.podman.tool("curl", "-sSf")
	put := func(value string) {
		curl.run("--retry", "30", "--retry-all-errors", "-X", "PUT", "-d", value, "http://127.0.0.1:7601/v1/kv/hello")
	}
	wantOnEveryNode := func(want string) {
		for _, node := range nodeNumbers {
			c.wantOnEveryPort(node, want)
		}
	}

	compose.run("up", "-d")
	put("first-value")
	wantOnEveryNode("first-value")
	curl.awaitOutput(`href="//127.0.0.1:7602/ui/"`, "http://127.0.0.1:7601/ui/") // for when n1 is gone
	for port := range strings.SplitSeq(c.podman.run("port", "--all"), "\n") {
		if !strings.Contains(port, "-> 127.0.0.1:") {
			t.Errorf("%q is not a port on 127.0.0.1", port)
		}
	}

	inside := compose.tool(append(slices.Clone(compose.prefix), "exec", "-T", "admin", "kvctl")...)
	for i, stopped := range nodeNumbers {
		compose.run("stop", "n"+stopped)
		if curl.command("http://127.0.0.1:760"+stopped+"/v1/kv/hello").Run() == nil {
			t.Fatalf("n%s answers although it was stopped", stopped)
		}
		for _, node := range slices.Delete(slices.Clone(nodeNumbers), i, i+1) {
			c.wantOnEveryPort(node, "first-value")
		}
		inside.awaitOutput("first-value", "get", "hello")
		compose.run("start", "n"+stopped)
		inside.await("cluster", "status", "--check")
	}

	// The nodes must end up in the new network, not in the one that has stopped.
	compose.run("restart")
	wantOnEveryNode("first-value")

	// New containers find the data in the volumes.
	compose.run("down")
	compose.run("up", "-d")
	wantOnEveryNode("first-value")

	// Without the volumes, a new, empty cluster forms.
	compose.run("down", "-v")
	if left := c.podman.run("volume", "ls", "-q"); left != "" {
		t.Errorf("these volumes remain: %s", left)
	}
	compose.run("up", "-d")
	inside.await("cluster", "status", "--check")
	inside.run("put", "hello", "second-value", "--if-absent")
	wantOnEveryNode("second-value")

	// Without systemd, podman runs health checks only on request. A second up needs --no-recreate with it.
	for _, node := range nodeNumbers {
		c.podman.run("healthcheck", "run", compose.run("ps", "-q", "n"+node))
	}
	compose.run("up", "--wait", "--wait-timeout", "60", "--no-recreate")
}

// These are the steps of the releases in which the user formed the cluster.
func TestTheComposeFileFormsACluster(t *testing.T) {
	c, example := loadImage(t), buildReadmeExample(t)
	compose, kvctl := c.compose, c.kvctl

	compose.run("up", "-d")
	kvctl.run("cluster", "init", "--wait")
	kvctl.run("put", "greeting", "hi")
	if got := c.podman.tool(example).run(); got != "hello" {
		t.Errorf("the README's program prints %q", got)
	}
	for _, node := range nodeNumbers {
		// Relaying would hide a wrong advertised address from a put, but this call goes to it.
		kvctl.await("node", "ready", "n"+node)
	}

	compose.run("stop", "n1")
	if kvctl.command("node", "ready").Run() == nil {
		t.Fatal("n1 is ready although it was stopped")
	}
	writeKeys(kvctl, "without n1")
	kvctl.run("--context", "ringfort", "get", "greeting")
	compose.run("start", "n1")
	checkCluster(kvctl, "without n1")

	compose.run("restart")
	checkCluster(kvctl, "without n1")

	compose.run("down")
	compose.run("up", "-d")
	checkCluster(kvctl, "without n1")

	// The nodes alone wait for the user's own options. An init without --wait fails on a formed cluster.
	compose.run("down", "-v")
	compose.run("up", "-d", "n1", "n2", "n3")
	kvctl.await("cluster", "init", "--shards", "1")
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
