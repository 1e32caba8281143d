package services

import (
	"context"
	"encoding/json"
	"image"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

type dashboard struct {
	Templating struct {
		List []struct{ Name, Type, Query string }
	}
	Panels []struct {
		ID                       int
		Type, Title, Description string
		GridPos                  struct{ X, Y, W, H int }
		Datasource               struct{ UID string }
		FieldConfig              struct {
			Defaults struct{ Unit, DisplayName string }
		}
		Targets []struct{ Expr, LegendFormat string }
	}
}

// decode reads a file of the deploy directory.
func decode[T any](t *testing.T, name string, unmarshal func([]byte, any) error) (v T) {
	t.Helper()
	raw, err := os.ReadFile("../../../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	if err := unmarshal(raw, &v); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return v
}

func readRules(t *testing.T) (rules []rule) {
	t.Helper()
	for _, g := range decode[struct{ Groups []struct{ Rules []rule } }](t, "alerts.yaml", yaml.Unmarshal).Groups {
		rules = append(rules, g.Rules...)
	}
	if len(rules) == 0 {
		t.Fatal("alerts.yaml has no rules")
	}
	return rules
}

func readDashboard(t *testing.T) dashboard {
	t.Helper()
	d := decode[dashboard](t, "grafana.json", json.Unmarshal)
	if len(d.Panels) == 0 {
		t.Fatal("grafana.json has no panels")
	}
	return d
}

// scrapeCluster returns what the nodes of a cluster export. Some metrics need TLS, a Redis port,
// a disk of known size, a user with limits, a namespace or a finished verification, so the cluster has all of these.
func scrapeCluster(t *testing.T) exported {
	hosts := []string{"n1.test", "n2.test"}
	dir := testcert.Dir(t, hosts, []string{"root", "app"})
	root, err := certs.Load(filepath.Join(dir, "root"), certs.User)
	if err != nil {
		t.Fatal(err)
	}
	e := exported{}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{
			Nodes: len(hosts), Certs: dir,
			Configure: func(i int, cfg *config.Config) {
				cfg.Certs, cfg.VerifyInterval = filepath.Join(dir, hosts[i]), time.Second
				cfg.AdminListen, cfg.RedisListen = hosts[i]+":7481", hosts[i]+":7701"
			},
			WrapDisk: func(_ int, disk vfs.FS) vfs.FS {
				sized, err := quotafs.New(disk, "", 1<<40)
				if err != nil {
					t.Fatal(err)
				}
				sized.LeaveInodes(2000)
				return sized
			},
		})
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		conn, err := grpc.NewClient("passthrough:///"+c.Servers[0].Address(),
			grpc.WithTransportCredentials(credentials.NewTLS(root.Client(""))), grpc.WithContextDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := adminv1.NewAdminClient(conn).Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 2}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // for elections and the first verification
		// The first backup must have this table. The standby has no certificates, so it refuses the default one.
		c.Access = &adminv1.AccessTable{
			Roles: []*adminv1.AccessRole{{Name: "viewer", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW}}},
			Users: []*adminv1.AccessUser{{Name: "app", Roles: []string{"viewer"}, Limits: &adminv1.UserLimits{MaxRate: 1}}},
		}
		c.StoreAccess()
		err = c.SetQuota(t.Context(), 0, "app/", 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := adminv1.NewNamespacesClient(conn).CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: "app"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // for their first measurements
		schedule := &adminv1.BackupSchedule{Location: "/backups", EveryUs: time.Hour.Microseconds(), Continuous: true}
		if err := c.ScheduleBackups(t.Context(), schedule); err != nil {
			t.Fatal(err)
		}
		if _, err := adminv1.NewAdminClient(c.ConnAs("app", 0)).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{}); err != nil {
			t.Fatal(err)
		}

		web := &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: root.Client(""),
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		}}
		for _, host := range hosts {
			resp, err := web.Get("https://" + host + ":7481/metrics")
			if err != nil {
				t.Fatal(err)
			}
			page, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s, %v", host, resp.Status, err)
			}
			e.addScrape(string(page))
		}
		e.addScrape(scrapeStandbyOf(t, c))
	})
	return e
}

func scrapeStandbyOf(t *testing.T, primary *nodetest.Cluster) string {
	standby := nodetest.Start(t, nodetest.Options{Nodes: 1, Seed: 1, Configure: nodetest.WithAdmin, Backups: func(int) backupjob.Environment {
		return backupjob.Environment{Open: func(string) (locations.Storage, error) { return &primary.Bucket, nil }}
	}})
	conn := standby.Conn(0)
	defer conn.Close()
	nodetest.Await(t, "the standby follows", func() bool {
		_, err := adminv1.NewStandbyClient(conn).Follow(t.Context(), &adminv1.FollowRequest{Location: "/backups"})
		return err == nil
	})
	_, page := standby.Scrape(t, 0)
	return page
}

var labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)

func TestRulesAndDashboardUseExportedMetrics(t *testing.T) {
	e := scrapeCluster(t)
	check := func(where, query, template string) {
		for _, message := range e.check(query, template) {
			t.Errorf("%s: %s", where, message)
		}
	}
	// Prometheus itself makes up and ALERTS.
	e.addTarget("up")
	e.addTarget("ALERTS")
	e.add("ALERTS", "alertstate", "pending", "firing")
	for _, r := range readRules(t) {
		e.add("ALERTS", "alertname", r.Alert)
		check("alert "+r.Alert, r.Expr, r.Annotations["summary"]+r.Annotations["description"])
	}
	d := readDashboard(t)
	for _, v := range d.Templating.List {
		if v.Type == "query" {
			check("variable "+v.Name, labelValues.ReplaceAllString(v.Query, "count by ($2) ($1)"), "")
		}
	}
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			check("panel "+p.Title, target.Expr, target.LegendFormat+p.FieldConfig.Defaults.DisplayName)
		}
	}
}

// promtool runs the cases, and this test makes sure that none is missing.
func TestEveryAlertIsCompleteAndTested(t *testing.T) {
	cases := decode[struct {
		Tests []struct {
			Checks []struct {
				Expr    string
				Samples []any `yaml:"exp_samples"`
			} `yaml:"promql_expr_test"`
		}
	}](t, "alerts_test.yaml", yaml.Unmarshal)
	for _, r := range readRules(t) {
		if !slices.Contains([]string{"critical", "warning"}, r.Labels["severity"]) {
			t.Errorf("%s has the severity %q", r.Alert, r.Labels["severity"])
		}
		for _, name := range []string{"summary", "description", "runbook_url"} {
			if r.Annotations[name] == "" {
				t.Errorf("%s has no %s", r.Alert, name)
			}
		}
		var fires, quiet bool
		for _, test := range cases.Tests {
			for _, c := range test.Checks {
				if strings.Contains(c.Expr, `ALERTS{alertname="`+r.Alert+`",alertstate="firing"}`) {
					fires, quiet = fires || len(c.Samples) > 0, quiet || len(c.Samples) == 0
				}
			}
		}
		if !fires || !quiet {
			t.Errorf("%s needs a case in alerts_test.yaml in which it fires, and one in which it does not", r.Alert)
		}
	}
}

// The dashboard is edited by hand, usually by copying a panel.
func TestEveryPanelIsComplete(t *testing.T) {
	areas := map[int]image.Rectangle{}
	for _, p := range readDashboard(t).Panels {
		area := image.Rect(0, 0, p.GridPos.W, p.GridPos.H).Add(image.Pt(p.GridPos.X, p.GridPos.Y))
		for id, other := range areas {
			if id == p.ID || area.Overlaps(other) {
				t.Errorf("%s has the ID or the place of panel %d", p.Title, id)
			}
		}
		areas[p.ID] = area
		if p.Type == "row" {
			continue
		}
		if p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 || p.Datasource.UID != "${datasource}" {
			t.Errorf("%s needs a description, a unit, a query and the data source ${datasource}", p.Title)
		}
		for _, target := range p.Targets {
			if !strings.Contains(target.Expr, `job="$job"`) {
				t.Errorf("%s does not select the job: %s", p.Title, target.Expr)
			}
		}
	}
}
