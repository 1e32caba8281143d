package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// These tests need tar, dpkg-deb and systemd-analyze, and no network but loopback.

const version = "0.1.0-test"

// made is a release for this machine's architecture.
var made release

var host = platform{os: "linux", arch: runtime.GOARCH}

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "dist-test-")
		if err == nil {
			defer os.RemoveAll(dir)
			made = release{root: "../..", out: dir, version: version, ldflags: "-s -w -X github.com/ringfort/ringfort/internal/version.Version=" + version,
				date: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
			err = made.make([]string{"linux/" + runtime.GOARCH})
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}

// run returns what a program prints, and fails the test if that fails.
func run(t *testing.T, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// unpacked is a directory with what the Debian package installs.
func unpacked(t *testing.T) string {
	t.Helper()
	packages, err := filepath.Glob(filepath.Join(made.out, "*.deb"))
	if err != nil || len(packages) != 1 {
		t.Fatal(packages, err)
	}
	dir := t.TempDir()
	run(t, nil, "dpkg-deb", "--extract", packages[0], dir)
	return dir
}

// unpackedArchive is a directory with the files of a platform's archive.
func unpackedArchive(t *testing.T, r release, p platform) string {
	t.Helper()
	dir := t.TempDir()
	run(t, nil, "tar", "-xzf", filepath.Join(r.out, r.name(p)+".tar.gz"), "-C", dir)
	return filepath.Join(dir, r.name(p))
}

func TestTheSameSourceGivesTheSameBytes(t *testing.T) {
	again := made
	again.out = t.TempDir()
	if err := again.make([]string{"linux/" + runtime.GOARCH}); err != nil {
		t.Fatal(err)
	}
	var sums [2][]byte
	for i, dir := range []string{made.out, again.out} {
		var err error
		if sums[i], err = os.ReadFile(filepath.Join(dir, "SHA256SUMS")); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(sums[0], sums[1]) || bytes.Count(sums[0], []byte("\n")) != 3 {
		t.Errorf("first\n%sthen\n%s", sums[0], sums[1])
	}
}

func TestTheDebianPackageIsWhole(t *testing.T) {
	dir := unpacked(t)
	for _, program := range []string{"kvnode", "kvctl"} {
		if out := run(t, nil, filepath.Join(dir, "usr/bin", program), "--version"); !strings.Contains(out, version) {
			t.Errorf("%s says %q, not %s", program, out, version)
		}
	}
	run(t, nil, filepath.Join(dir, "usr/bin/kvnode"), "config", "check", "--config", filepath.Join(dir, "etc/ringfort/kvnode.yaml"))
	run(t, nil, "bash", "-n", filepath.Join(dir, "usr/share/bash-completion/completions/kvctl"))
	run(t, nil, "sh", "-n", "../postinstall.sh")
	for _, name := range []string{"alerts.yaml", "grafana.json", "redis-migrate.py"} {
		run(t, nil, "cmp", filepath.Join("..", name), filepath.Join(dir, "usr/share/ringfort", name))
	}
}

func TestTheArchiveIsWhole(t *testing.T) {
	dir := unpackedArchive(t, made, host)
	run(t, nil, "cmp", "../redis-migrate.py", filepath.Join(dir, "redis-migrate.py"))
	for _, program := range []string{"kvnode", "kvctl"} {
		if out := run(t, nil, filepath.Join(dir, program), "--version"); !strings.Contains(out, version) {
			t.Errorf("%s says %q, not %s", program, out, version)
		}
	}
}

// systemd finds no fault in the unit, where the program is installed.
func TestTheUnitIsGood(t *testing.T) {
	dir := unpacked(t)
	unit := filepath.Join(dir, "usr/lib/systemd/system/kvnode.service")
	text, err := os.ReadFile(unit)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.ReplaceAll(text, []byte("=kvnode "), []byte("="+filepath.Join(dir, "usr/bin/kvnode")+" "))
	if err := os.WriteFile(unit, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if out := run(t, nil, "systemd-analyze", "verify", "--man=no", unit); strings.Contains(out, "kvnode.service") {
		t.Error(out)
	}
}

func TestTheUnitReloadsAndRestarts(t *testing.T) {
	text, err := os.ReadFile("../kvnode.service")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	for _, want := range []string{
		"ExecReload=/bin/sh -c 'kill -HUP ${MAINPID}'",
		"Restart=on-failure",
		"RestartForceExitStatus=SIGHUP SIGPIPE",
		"RestartPreventExitStatus=2 5", // A DNS failure exits with 1 and must be restarted.
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("the unit lacks %s", want)
		}
	}
}

// unpackedImage returns a directory with the files of the image, and its configuration.
func unpackedImage(t *testing.T) (string, v1.Config) {
	t.Helper()
	image, err := tarball.ImageFromPath(filepath.Join(made.out, made.name(host)+".image.tar"), nil)
	if err != nil {
		t.Fatal(err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if config.Architecture != runtime.GOARCH || config.Config.User != "65532" {
		t.Errorf("for %s, as user %q", config.Architecture, config.Config.User)
	}
	root := t.TempDir()
	files := mutate.Extract(image)
	defer files.Close()
	for r := tar.NewReader(files); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(root, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			var data []byte
			if data, err = io.ReadAll(r); err == nil {
				err = os.WriteFile(path, data, h.FileInfo().Mode())
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root, config.Config
}

// freeAddresses keeps each listener open until it has all, so that no port is returned twice.
func freeAddresses(t *testing.T, n int) (addresses []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
	}
	return addresses
}

// A node that is started as the image says forms a cluster, serves and passes the health check.
func TestTheImageServes(t *testing.T) {
	for name, secure := range map[string]bool{"with certificates": true, "without an admin listener": false} {
		t.Run(name, func(t *testing.T) {
			root, config := unpackedImage(t)
			free := freeAddresses(t, 2)
			kvctl, address := filepath.Join(root, "bin/kvctl"), free[0]
			env := []string{"RINGFORT_ENDPOINTS=" + address, "RINGFORT_NODE_ADMIN_LISTEN=" + free[1]}
			for _, pair := range config.Env { // the image's root is not this machine's
				env = append(env, strings.ReplaceAll(pair, "=/", "="+root+"/"))
			}
			operator := append(slices.Clone(env), "XDG_CONFIG_HOME="+t.TempDir())
			flag := "--admin-listen=off"
			if secure {
				certs := t.TempDir()
				run(t, operator, kvctl, "cert", "create", "--dir", certs, "--hosts", address)
				flag, operator = "--certs="+certs+"/127.0.0.1", append(operator, "RINGFORT_CERTS="+certs+"/root")
			}
			node := exec.Command(filepath.Join(root, config.Entrypoint[0]), "--name", "n1", "--listen", address, "--gossip-listen", "127.0.0.1:0", flag)
			node.Env, node.Stderr = append(os.Environ(), env...), t.Output()
			if err := node.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := errors.Join(node.Process.Signal(os.Interrupt), node.Wait()); err != nil {
					t.Error(err)
				}
			})
			run(t, operator, kvctl, "cluster", "init", "--wait", "--replication-factor", "1")
			run(t, operator, kvctl, "cluster", "init", "--wait", "--replication-factor", "1")
			run(t, env, filepath.Join(root, config.Healthcheck.Test[1]), config.Healthcheck.Test[2:]...)
			run(t, operator, kvctl, "put", "hello", "world")
			if _, err := os.Stat(filepath.Join(root, "data/store")); err != nil {
				t.Errorf("the data is not in the volume: %v", err)
			}
		})
	}
}

func TestTheImageTrustsPublicCAs(t *testing.T) {
	root, _ := unpackedImage(t)
	names := map[string]bool{}
	for _, cert := range readCertificates(t, filepath.Join(root, "etc/ssl/certs/ca-certificates.crt")) {
		names[cert.Subject.CommonName] = true
	}
	for _, want := range []string{"Amazon Root CA 1", "GTS Root R1", "ISRG Root X1"} {
		if !names[want] {
			t.Errorf("%s is not among the %d roots", want, len(names))
		}
	}
}

func readCertificates(t *testing.T, path string) (certs []*x509.Certificate) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		certs = append(certs, cert)
	}
	return certs
}

func TestWindowsGetsAZipFile(t *testing.T) {
	r := made
	r.out = t.TempDir()
	name, err := r.archive(platform{os: "windows", arch: "arm64"}, []file{{name: "kvctl.exe", mode: 0o755, data: []byte("MZ")}})
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader(filepath.Join(r.out, name))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	if data, err := fs.ReadFile(archive, "ringfort-"+version+"-windows-arm64/kvctl.exe"); string(data) != "MZ" {
		t.Errorf("%s has %q, %v", name, data, err)
	}
}

// Kubernetes knows every field, a node takes the flags, and the certificate that the header
// describes is valid for the names that clients in other namespaces use.
func TestTheManifestsAreGood(t *testing.T) {
	raw, err := os.ReadFile("../kubernetes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	t.Run("default", func(t *testing.T) { checkManifests(t, raw) })
	t.Run("with the HTTP and Redis ports", func(t *testing.T) {
		checkManifests(t, bytes.ReplaceAll(raw, []byte("#ports "), nil), "--advertise-redis-cluster=ringfort-0.ringfort.storage.svc:7801",
			"--advertise-etcd=ringfort-0.ringfort.storage.svc:7201")
	})
}

// checkManifests also checks that the first pod gets wantArgs.
func checkManifests(t *testing.T, raw []byte, wantArgs ...string) {
	kinds := map[string]any{
		"Service": &corev1.Service{}, "StatefulSet": &appsv1.StatefulSet{},
		"PodDisruptionBudget": &policyv1.PodDisruptionBudget{}, "Job": &batchv1.Job{},
	}
	seen := 0
	for text := range strings.SplitSeq(string(raw), "\n---\n") {
		var head struct{ Kind string }
		if err := yaml.Unmarshal([]byte(text), &head); err != nil {
			t.Fatal(err)
		}
		into := kinds[head.Kind]
		if into == nil {
			t.Fatalf("kind %q", head.Kind)
		}
		if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
			t.Errorf("%s: %v", head.Kind, err)
		}
		seen++
	}
	if seen != len(kinds) {
		t.Errorf("%d of %d kinds", seen, len(kinds))
	}
	dir, bin := t.TempDir(), filepath.Join(unpacked(t), "usr/bin")
	for line := range strings.Lines(string(raw)) {
		if command, ok := strings.CutPrefix(line, "#   kvctl "); ok {
			run(t, []string{"NS=storage", "PATH=" + bin}, "sh", "-c", `cd "$0" && kvctl `+command, dir)
		}
	}
	certs := filepath.Join(dir, "certs/ringfort")
	own := readCertificates(t, filepath.Join(certs, "node.crt"))[0]
	for _, name := range []string{"ringfort", "ringfort.storage", "ringfort.storage.svc", "ringfort.storage.svc.cluster.local", "ringfort-2.ringfort"} {
		if err := own.VerifyHostname(name); err != nil {
			t.Error(err)
		}
	}
	container := kinds["StatefulSet"].(*appsv1.StatefulSet).Spec.Template.Spec.Containers[0]
	for _, ip := range []string{"192.0.2.1", "2001:db8::1"} {
		fields := map[string]string{"metadata.name": "ringfort-0", "metadata.namespace": "storage", "status.podIP": ip}
		pairs := []string{"=/certs", "=" + certs}
		for _, variable := range container.Env {
			if variable.ValueFrom != nil {
				pairs = append(pairs, "$("+variable.Name+")", fields[variable.ValueFrom.FieldRef.FieldPath])
			}
		}
		args := []string{"config", "check"}
		for _, arg := range container.Args {
			args = append(args, strings.NewReplacer(pairs...).Replace(arg))
		}
		run(t, nil, filepath.Join(bin, "kvnode"), args...)
		for _, want := range append([]string{"--advertise=ringfort-0.ringfort.storage.svc:7401", "--advertise-gossip=[" + ip + "]:7501"}, wantArgs...) {
			if !slices.Contains(args, want) {
				t.Errorf("%s is not in %q", want, args)
			}
		}
	}
}
