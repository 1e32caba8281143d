package drill

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"google.golang.org/grpc/credentials"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	wanted = flag.Bool("drill.run", false, "run the drill, which needs weed on the PATH")
	file   = flag.String("drill.file", "../../deploy/sample.ndjson", "the records to load")
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 26701
	// location has a space and a colon, which must survive request signing.
	location = "s3://" + bucket + "/shop eu:1"
	// certsDir is where a local cluster has its CA and certificates.
	certsDir = "cluster.certs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type drill struct {
	t         *testing.T
	safe      string // survives the disaster: binaries, certificates, tokens and the private key
	s3        []string
	endpoints []string
}

func (d *drill) path(names ...string) string { return filepath.Join(d.safe, filepath.Join(names...)) }

// certificate returns the flags that make kvctl act as a user.
func (d *drill) certificate(user string) []string { return []string{"--certs", d.path(certsDir, user)} }

func (d *drill) start(as []string, args ...string) *harness.Command {
	env := append([]string{"HOME=" + d.safe, "RINGFORT_ENDPOINTS=" + strings.Join(d.endpoints, ",")}, d.s3...)
	return harness.Start(exec.CommandContext(d.t.Context(), d.path("kvctl"), slices.Concat(args, as)...), env)
}

func (d *drill) wait(c *harness.Command, code int) harness.Result {
	d.t.Helper()
	r := c.Wait()
	if r.Code != code {
		d.t.Fatalf("want exit code %d: %v", code, r)
	}
	if r.Stderr != "" {
		d.t.Logf("%s: %s", strings.Join(r.Args[1:3], " "), strings.TrimSpace(r.Stderr))
	}
	return r
}

func (d *drill) run(as []string, args ...string) string {
	d.t.Helper()
	return d.wait(d.start(as, args...), 0).Stdout
}

// form starts a new secure cluster with the CA in the safe. destroy kills it and deletes its data.
func (d *drill) form(shards int) (destroy func()) {
	dir := d.t.TempDir()
	must(d.t, os.Symlink(d.path(certsDir), filepath.Join(dir, certsDir)))
	c, err := local.At(dir)
	must(d.t, err)
	wipe := sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := c.Down(ctx, true)
		must(d.t, err)
	})
	d.t.Cleanup(wipe)
	report, err := c.Up(d.t.Context(), local.Config{Nodes: 3, Shards: shards, Secure: true, Binary: d.path("kvnode"), FirstPort: firstPort})
	must(d.t, err)
	d.endpoints = report.Endpoints()
	return func() {
		for _, node := range []string{"n1", "n2", "n3"} {
			must(d.t, c.Kill(d.t.Context(), node))
		}
		wipe()
	}
}

// createUsers creates one user for backups, an application with a certificate and one with a token.
func (d *drill) createUsers() []*application {
	root, ca := d.certificate("root"), d.path(certsDir, "ca.crt")
	create := func(name string, permissions ...string) {
		d.run(root, append([]string{"role", "set", name, "--read-all"}, permissions...)...)
		d.run(root, "user", "set", name, "--roles", name)
	}
	create("backups", "--may", "backup")
	d.run(nil, "cert", "user", "backups", "--dir", d.path(certsDir))

	orders := &application{name: "orders", flags: d.certificate("orders")}
	create(orders.name, "--write", orders.prefix())
	d.run(nil, "cert", "user", orders.name, "--dir", d.path(certsDir))
	mutual, err := client.LoadCertificates(d.path(certsDir, orders.name))
	must(d.t, err)
	orders.options = []client.Option{client.WithTransportCredentials(mutual)}

	billing := &application{name: "billing", flags: []string{"--tls-ca", ca, "--token-file", d.path("token")}}
	create(billing.name, "--write", billing.prefix())
	token := strings.TrimSpace(d.run(root, "user", "token", billing.name))
	must(d.t, os.WriteFile(d.path("token"), []byte(token), 0o600))
	serverOnly, err := credentials.NewClientTLSFromFile(ca, "")
	must(d.t, err)
	billing.options = []client.Option{client.WithTransportCredentials(serverOnly), client.WithAccessToken(token)}
	return []*application{orders, billing}
}

// backUpUnderLoad takes an encrypted backup and records changes while the applications write. They
// stop before the recording does, so that every acknowledged write must be in the bucket.
func (d *drill) backUpUnderLoad(apps []*application) {
	key, err := age.GenerateX25519Identity()
	must(d.t, err)
	must(d.t, os.WriteFile(d.path("restore.key"), []byte(key.String()), 0o600))
	var writers sync.WaitGroup
	ctx, cancel := context.WithCancel(d.t.Context())
	stop := func() { cancel(); writers.Wait() }
	defer stop()
	for _, a := range apps {
		c := a.connect(d.t, d.endpoints)
		writers.Go(func() { a.write(ctx, d.t, c) })
	}
	awaitWrites := func() {
		for _, a := range apps {
			goal := a.acknowledged.Load() + 500
			harness.Eventually(d.t, a.name+" writes", 2*time.Minute, func() bool { return a.acknowledged.Load() >= goal })
		}
	}
	backups := d.certificate("backups")
	awaitWrites()
	d.run(backups, "backup", "create", "--to", location, "--to-key", key.Recipient().String())
	follow := d.start(backups, "backup", "follow", "--to", location, "--every", "1s")
	harness.Eventually(d.t, "changes reach the bucket", time.Minute, func() bool {
		return strings.Contains(d.run(nil, "backup", "list", "--from", location, "-o", "json"), `"until"`)
	})
	awaitWrites()
	stop()
	must(d.t, follow.Cmd.Process.Signal(os.Interrupt))
	d.wait(follow, 0)
}

func TestDisasterDrill(t *testing.T) {
	if !*wanted {
		t.Skip("it needs SeaweedFS: make drill")
	}
	d := &drill{t: t, safe: t.TempDir(), s3: startSeaweedFS(t)}
	must(t, harness.Build(d.safe, "", "cmd/kvnode", "cmd/kvctl"))
	must(t, os.Mkdir(d.path(certsDir), 0o700))
	root := d.certificate("root")

	destroy := d.form(6)
	apps := d.createUsers()
	d.run(root, "import", *file)
	d.backUpUnderLoad(apps)
	destroy()

	t.Log("the cluster is destroyed; its replacement must refuse the applications until it is restored")
	d.form(4)
	for _, a := range apps {
		d.wait(d.start(a.flags, "count", a.prefix()), 8)
	}
	restore := []string{"backup", "restore", "--from", location, "--at", "latest", "--key-file", d.path("restore.key")}
	d.run(nil, "backup", "verify", "--from", location, "--read")
	d.run(root, restore...)
	for _, a := range apps {
		a.check(t, a.connect(t, d.endpoints))
		d.run(a.flags, "import", "--verify-only", *file)
	}

	t.Log("an application deletes its keys by accident, and restores them")
	a := apps[0]
	d.run(a.flags, "delete-range", a.prefix(), "--yes")
	d.run(a.flags, append(restore, "--prefix", a.prefix(), "--if-absent")...)
	a.check(t, a.connect(t, d.endpoints))

	d.run(root, "cluster", "status", "--check")
	d.run(root, "cluster", "verify")
}
