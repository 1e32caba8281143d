package webconsole

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestSettingsShowWhatEachNodeUses(t *testing.T) {
	o := nodetest.Options{Shards: 1, Configure: func(i int, c *config.Config) { c.SnapshotRate = int64(1+i/2) << 20 }}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		const row = "#setting-snapshot-rate"
		b.open("/ui/settings").wantText(row, "Nodes differ", "1MiB", "on n1, n2", "2MiB", "on n3")
		_, err := c.SetSetting(t.Context(), "snapshot-rate", "3MiB")
		must(t, err)
		must(t, c.Servers[2].Stop())
		time.Sleep(time.Second)
		p := b.open("/ui/settings").wantText(row, "3MiB from the cluster").wantText(".notice", "lack n3")
		if strings.Contains(p.text(row), "Nodes differ") {
			p.failf("want one value")
		}
	})
}

func TestQuotasAreShownOnlyToWhoMayGrant(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		const prefix = "<b>secret</b>/"
		must(t, c.SetQuota(t.Context(), 0, prefix, 10))
		c.Client(t, 0).MustPut(prefix+"k", "v")
		time.Sleep(10 * time.Second)
		c.withCertificate(nodetest.Root, 0).open("/ui/quotas").wantText("#quotas", prefix, "16 B of 10 B", "exceeded")
		root := c.withCertificate(nodetest.Root, 0)
		root.open(root.open("/ui/").link("Show the prefixes")).wantText("#quotas", prefix)
		p := c.withToken("operator", 0).open("/ui/").wantText("main", "1 storage quota is exceeded")
		if strings.Contains(p.text("main"), "secret") || strings.Contains(p.body, "/ui/quotas") {
			p.failf("want neither the prefix nor a link to the quotas")
		}
	})
}

func TestAnEvictingQuotaIsShownWithoutAWarning(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		must(t, c.SetEvictingQuota(t.Context(), 0, "cache/", 100))
		time.Sleep(10 * time.Second)
		root := c.withCertificate(nodetest.Root, 0)
		root.open("/ui/quotas").wantText("#quotas", "cache/", "evicts", "0 evicted")
		root.open("/ui/").wantText("#eviction", "0 keys evicted under 1 quota")
	})
}

func TestNamespacesAreShownToViewers(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		viewer := c.withToken("viewer", 0)
		viewer.open("/ui/namespaces").wantText("#namespaces", "No namespace")
		limits := &adminv1.NamespaceLimits{MaxBytes: new(int64(2048)), RetainRevisions: new(int64(7))}
		_, err := adminv1.NewNamespacesClient(c.ConnAs(nodetest.Root, 0)).CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: "patroni", Limits: limits})
		must(t, err)
		viewer.open("/ui/namespaces").wantText("#namespaces", "patroni", "0 B of 2.0 KiB", "7 revisions", "ready")
	})
}

func TestClientsShowLimitsAndRefusalsOnOtherNodes(t *testing.T) {
	withSecureCluster(t, nodetest.Options{}, func(t *testing.T, c cluster) {
		for _, user := range c.Access.Users {
			if user.Name == "reader" {
				user.Limits = &adminv1.UserLimits{MaxRate: 2, MaxConnections: 1500}
			}
		}
		c.StoreAccess()
		reader, refused := c.withToken("reader", 1), 0
		for range 20 {
			if reader.get("/v1/kv/a/k").StatusCode != http.StatusNotFound {
				refused++
			}
		}
		c.withToken("viewer", 0).open("/ui/clients").wantText("#clients", "reader", "n2", "of 1,500", fmt.Sprintf("of 2/s %d refused", refused))
	})
}

// cordon returns when the cordon expires, as a page has it.
func (c cluster) cordon(node int) (until string) {
	conn := c.Conn(c.systemLeader())
	defer conn.Close()
	maintenance := adminv1.NewMaintenanceClient(conn)
	cordon, err := maintenance.CordonNode(c.t.Context(), &adminv1.CordonNodeRequest{Node: c.id(node), DurationUs: uint64(time.Hour.Microseconds())})
	must(c.t, err)
	return time.UnixMicro(int64(cordon.UntilUs)).UTC().Format(time.RFC3339)
}

func TestACordonIsShownAlsoWhileItsNodeIsDown(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		until := c.cordon(2)
		wantCordon := func(state string) {
			time.Sleep(5 * time.Second)
			if p := b.open("/ui/nodes").wantText("#nodes .badge", state).wantText(".cordon", until); strings.Count(p.text("#nodes"), until) != 1 {
				p.failf("want the cordon once")
			}
		}
		wantCordon("Cordoned")
		must(t, c.Servers[2].Stop())
		wantCordon("Unreachable")
	})
}

func TestACordonedNodeIsNotOfferedAsATarget(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		_, without := c.placeOf(c.shardAt(0))
		c.cordon(without[0])
		b.open(c.expand("/ui/actions/move?shard={shard}&from={node}")).wantText("#targets", "Cordoned").wantText(".obstacle", "cannot take one")
	})
}

func TestBackupsShowTheScheduleAndItsFailures(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		b.put("k", "v")
		b.open("/ui/backups").wantText("#schedule", "No backups are scheduled")
		const location = "/backups/<xmp>"
		must(t, c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: location, EveryUs: time.Minute.Microseconds()}))
		time.Sleep(10 * time.Second)
		b.open("/ui/backups").wantInert().wantText("#schedule", location, "1 minute").wantText("#last-backup", "1 record").wantText(".good", "old")

		objects, err := c.Bucket.List(t.Context(), "")
		must(t, err)
		for _, o := range objects {
			must(t, c.Bucket.Delete(t.Context(), o.Name))
		}
		time.Sleep(70 * time.Second)
		b.open("/ui/backups").wantText("#backup-state .findings", "Warning")

		must(t, c.Servers[1].Stop())
		must(t, c.Servers[2].Stop())
		time.Sleep(5 * time.Second)
		b.open("/ui/backups").wantText(".notice", "No scheduled backup runs").wantText("#schedule", location)
	})
}

// The script shows each time element in the browser's zone.
func TestTheEndOfACordonIsATimeOnEveryPage(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		until := c.cordon(2)
		time.Sleep(5 * time.Second)
		for _, target := range []string{"/ui/", "/ui/nodes", "/ui/events"} {
			if p := b.open(target).wantText("time", until); strings.Count(p.text("#main"), until) != strings.Count(p.text("time"), until) {
				p.failf("want %s only as a time", until)
			}
		}
	})
}

func TestAFailedBackupStandsOutInTheEvents(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		// The second backup must fail before the nodes check the location, after which none would try.
		const every = 15 * time.Second
		must(t, c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: every.Microseconds()}))
		time.Sleep(10 * time.Second)
		objects, err := c.Bucket.List(t.Context(), "")
		must(t, err)
		for _, o := range objects {
			must(t, c.Bucket.Delete(t.Context(), o.Name))
		}
		time.Sleep(every)
		if p := b.open("/ui/events").wantText(".timeline", "backup-failed"); p.text(".timeline .bad .kind") != "backup-failed" {
			p.failf("want only the failure to be marked")
		}
	})
}
