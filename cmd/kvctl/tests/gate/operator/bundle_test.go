package operator

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// bundle runs kvctl debug bundle, and returns the archive's files with the profiles decompressed. It
// takes no CPU profile, which needs real time.
func (o *operator) bundle(want int, flags string, parts ...string) map[string]string {
	o.t.Helper()
	file := filepath.Join(o.home, "bundle.tar.gz")
	o.expect(want, "debug bundle --cpu-profile 0s "+file+flags, parts...)
	packed, err := os.ReadFile(file)
	o.must(err)
	gunzip := func(r io.Reader) io.Reader {
		plain, err := gzip.NewReader(r)
		o.must(err)
		return plain
	}
	files := make(map[string]string)
	for archive := tar.NewReader(gunzip(bytes.NewReader(packed))); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		o.must(err)
		content := io.Reader(archive)
		if path.Ext(header.Name) == ".pprof" {
			content = gunzip(content)
		}
		data, err := io.ReadAll(content)
		o.must(err)
		_, name, _ := strings.Cut(header.Name, "/")
		files[name] = string(data)
	}
}

// wantFiles checks how many files match a pattern and contain a text.
func wantFiles(t *testing.T, files map[string]string, want int, pattern, text string) {
	t.Helper()
	got := 0
	for name, content := range files {
		if matches, _ := path.Match(pattern, name); matches && strings.Contains(content, text) {
			got++
		}
	}
	if got != want {
		t.Errorf("%d files match %s and contain %q, want %d", got, pattern, text, want)
	}
}

func TestMT5_ABundleHasNoKeysValuesOrSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const canary = "canary" // six bytes, so its base64 is a prefix of that of the keys
		certs := testcert.Dir(t, []string{"n1.test", "n2.test", "n3.test"}, []string{nodetest.Root})
		o := operate(t, nodetest.Start(t, nodetest.Options{Certs: certs, Shards: 1, Latency: time.Millisecond,
			Configure: func(_ int, c *config.Config) { c.SlowRequestThreshold = time.Microsecond }}))
		token, sum := nodetest.NewToken("viewer", 1)
		o.Access = &adminv1.AccessTable{
			Mode:  adminv1.AccessMode_ACCESS_MODE_ENFORCE,
			Users: []*adminv1.AccessUser{{Name: "viewer", Roles: []string{"r"}, Tokens: []*adminv1.AccessToken{{Sha256: sum}}}},
			Roles: []*adminv1.AccessRole{{Name: "r", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW},
				Rules: []*adminv1.AccessRule{{Prefix: []byte(canary), Read: true}}}},
		}
		o.StoreAccess()
		o.must(os.WriteFile(o.home+"/token", []byte(token), 0o600))
		root, viewer := " --certs "+certs+"/root", " --tls-ca "+certs+"/root/ca.crt --token-file "+o.home+"/token"

		o.expect(0, "put canary-key canary-value"+root)
		o.expect(exitDenied, "put canary-refused canary-value"+viewer)
		o.expect(0, "cluster move-leader 2 --to n1"+root)
		damaged, _ := o.Servers[2].Node().Store().Group(2)
		o.Servers[2].Node().Store().Quarantine(damaged, fmt.Errorf("malformed key %x", canary))
		for range 3 {
			o.expect(0, "get"+strings.Repeat(" canary-key", 200)+root)
			time.Sleep(time.Second)
		}
		o.expect(0, "slowlog"+root, canary)
		o.expect(0, "top -o json"+root, canary)
		o.expect(0, "node status n3"+root, hex.EncodeToString([]byte(canary)))

		asRoot, asViewer := o.bundle(0, root), o.bundle(exitPartial, viewer, "heap.pprof", "operate")
		wantFiles(t, asRoot, 1, "slow-requests.json", `"put"`)
		wantFiles(t, asRoot, 1, "traffic.json", `"keys"`)
		wantFiles(t, asRoot, 6, "nodes/*/*.pprof", "raftstore")
		wantFiles(t, asViewer, 0, "nodes/*/*.pprof", "")
		for _, files := range []map[string]string{asRoot, asViewer} {
			wantFiles(t, files, 3, "nodes/*/metrics.txt", "ringfort_node_serving 1")
			for name, content := range files {
				for _, secret := range [][]byte{[]byte(canary), []byte(token), sum, []byte("PRIVATE KEY")} {
					for _, form := range []string{string(secret), hex.EncodeToString(secret), base64.StdEncoding.EncodeToString(secret)} {
						if strings.Contains(content, form) {
							t.Errorf("%s contains %q as %q", name, secret, form)
						}
					}
				}
			}
		}
		for _, command := range []string{"cordon", "uncordon", "compact"} {
			o.expect(exitDenied, "node "+command+" n1"+viewer)
		}
	})
}

func TestABundleSaysWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.hidden = []int{1, 2} // as through one forwarded port
		files := o.bundle(exitPartial, "", "missing: nodes/n2-")
		wantFiles(t, files, 3, "nodes/*/metrics.txt", "ringfort_node_serving 1")
		wantFiles(t, files, 3, "nodes/*/heap.pprof", "inuse_space")

		o.expect(0, "cluster status")
		o.hidden = nil
		o.expect(0, "node cordon n3")
		o.must(o.Servers[2].Stop())
		o.Servers[1].Crash(0, o.rng)
		time.Sleep(20 * time.Second)
		files = o.bundle(exitPartial, "", "missing: plan.json")
		wantFiles(t, files, 1, "status.json", "shard_unavailable")
		wantFiles(t, files, 1, "nodes/*/metrics.txt", "ringfort_gossip_members_in_maintenance 1")
		wantFiles(t, files, 1, "settings.json", "repair-after")
		wantFiles(t, files, 1, "events.json", "cordoned")
		wantFiles(t, files, 1, "manifest.json", "the node is unreachable")
	})
}

func TestMaintenanceIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartSecure(t, nodetest.Options{Nodes: 1, Shards: 1})
		o, conn := operate(t, c), c.Conn(0)
		defer conn.Close()
		node := adminv1.NewMaintenanceClient(conn)
		_, err := node.CordonNode(t.Context(), &adminv1.CordonNodeRequest{Node: string(c.Servers[0].Node().Self().ID), DurationUs: 7e6})
		o.must(err)
		stream, err := node.Compact(t.Context(), &adminv1.CompactRequest{})
		o.must(err)
		_, err = stream.Recv()
		o.must(err)
		lines := c.Audit.Take()
		for call, argument := range map[string]string{"CordonNode": "7000000", "Compact": ""} {
			if !slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool {
				return path.Base(l.Call) == call && l.User == nodetest.Root && strings.Contains(string(l.Request), argument)
			}) {
				t.Errorf("the audit log lacks %s: %+v", call, lines)
			}
		}
	})
}
