package commands

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// wantStderr runs a command, and checks its exit code and a part of its messages.
func (s site) wantStderr(code int, want string, args ...string) {
	s.Helper()
	if _, stderr := s.outputs(s.Context(), code, "", args...); !strings.Contains(stderr, want) {
		s.Errorf("%q did not print %q:\n%s", args, want, stderr)
	}
}

func TestBK5_TheSumsOfABankHoldInConsistentExports(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const accounts, balance = 20, 1000
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 3, Shards: 4, Latency: time.Millisecond})
		account := func(i int) string { return fmt.Sprint("account/", i) }
		for i := range accounts {
			s.must(s.kv.Add(t.Context(), account(i), balance))
		}
		var tellers sync.WaitGroup
		var closed atomic.Bool
		defer tellers.Wait()
		defer closed.Store(true)
		for seed := range uint64(4) {
			tellers.Go(func() {
				for random := rand.New(rand.NewPCG(seed, 0)); !closed.Load(); {
					pair, amount := random.Perm(accounts), 1+random.Int64N(100)
					transfer := s.kv.Txn().Then(client.OpAdd(account(pair[0]), -amount), client.OpAdd(account(pair[1]), amount))
					if _, err := transfer.Commit(t.Context(), client.CrossSlot()); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		balances := func(export string) bool {
			sum := 0
			for line := range strings.Lines(export) {
				var record struct {
					Value int `json:"value,string"`
				}
				s.must(nil, json.Unmarshal([]byte(line), &record))
				sum += record.Value
			}
			return sum == accounts*balance
		}
		states, torn := make(map[string]bool), 0
		for range 100 {
			export := s.kvctl("export", "account/")
			if !balances(export) {
				t.Fatalf("the sum has changed:\n%s", export)
			}
			states[export] = true
		}
		for range 20 {
			if !balances(s.kvctl("export", "--piecewise", "account/")) {
				torn++
			}
		}
		t.Logf("100 consistent exports had %d states; %d of 20 piecewise exports were torn", len(states), torn)
		if len(states) < 50 || torn == 0 {
			t.Error("there were too few transfers to prove anything")
		}
	})
}

// siteWithBackupUser also returns the flag of a user who may only make backups, and so exports from a cut.
func siteWithBackupUser(t *testing.T, o nodetest.Options) (_ site, asBackupUser string) {
	o.Certs = testcert.Dir(t, []string{"n1.test", "n2.test", "n3.test"}, []string{nodetest.Root, "ann"})
	s := site{T: t, cluster: nodetest.Start(t, o), home: t.TempDir(), certs: filepath.Join(o.Certs, nodetest.Root)}
	for _, command := range []string{"role set r --may backup", "user set ann --roles r", "access enforce"} {
		s.kvctl(strings.Fields(command)...)
	}
	return s, "--certs=" + filepath.Join(o.Certs, "ann")
}

func TestAllKindsOfExportHaveTheSameRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, fromCut := siteWithBackupUser(t, nodetest.Options{Nodes: 1, Shards: 3})
		other := newSite(t, 1)
		s.load(exit.OK, everyType)
		s.load(exit.OK, longList("long", 700), "--database", "1") // more than one response
		for _, selection := range []string{"", "s", "none", "~", "--from i --to t", "--from t", "--database 0", "--database 1", "lo --database 1", "ff --hex --database 15"} {
			export := func(flag string) string {
				return remainingTTL.ReplaceAllString(s.kvctl(strings.Fields("export "+flag+selection)...), "hour")
			}
			want := export("--piecewise ")
			for _, flag := range []string{"", "--consistent ", fromCut + " "} {
				if got := export(flag); got != want {
					t.Errorf("%q: got\n%.500s, want\n%.500s", flag+selection, got, want)
				}
			}
		}
		file := filepath.Join(t.TempDir(), "all.ndjson.gz")
		s.kvctl("export", "--file", file)
		other.kvctl("import", file)
		other.wantLines(s.kvctl("export"))

		kinds := []string{"--piecewise=false", fromCut}
		for _, kind := range kinds {
			_, report := s.outputs(t.Context(), exit.OK, "", "export", "--report", kind)
			_, token, _ := strings.Cut(report, "token: ")
			s.kvctl("put", "later", "v")
			s.wantStdout("put\tlater\tv\n", "watch", "--prefix", "--token", strings.TrimSpace(token), "--until", "now")

			s.kvctl("put", "expired", "v", "--ttl", "1ms")
			time.Sleep(2 * time.Millisecond) // but not yet deleted
			s.wantStderr(exit.OK, "no key starts with", "export", "expired", kind)
			time.Sleep(5 * time.Second) // its removal is a change
		}
		s.wantStderr(exit.Usage, "cannot be used together", "export", "--consistent", "--partial")
		s.load(exit.Usage, `{"key":"half","list":["a"],"more":true}`)
		for _, kind := range kinds {
			s.wantStderr(exit.Conflict, `"half"`, "export", kind)
		}
	})
}

// stallExport starts an export of two shards, whose reader pauses within the first. finish reads the rest.
func (s site) stallExport(flags ...string) (finish func(code int) string) {
	s.load(exit.OK, longList("{bar}first", 100)+`{"key":"{foo}last","value":"old","ttl_ms":3600000}`)
	rest := s.stall(append([]string{"export"}, flags...)...)
	return func(code int) string {
		s.Helper()
		stdout, _ := rest(code)
		return stdout
	}
}

func TestBK5_ASlowExportKeepsItsMomentAndDelaysNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, fromCut := siteWithBackupUser(t, nodetest.Options{Nodes: 1, Shards: 2})
		s.load(exit.OK, numberedRecords(2000)) // too many for a single request
		for _, kind := range []string{"--piecewise=false", fromCut} {
			finish := s.stallExport(kind)
			s.kvctl("put", "{foo}last", "new")
			s.wantStderr(exit.OK, "records", "export", "--timeout", "5s")
			s.must(nil, s.cluster.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 60e6}))
			time.Sleep(7 * time.Minute)
			if status, _ := s.cluster.Backups(); status.GetProgress().GetLast() == nil || len(status.GetProgress().GetFailures()) > 0 {
				t.Errorf("the schedule during an export: %v", status)
			}
			if kind == fromCut {
				s.wantStderr(exit.Conflict, "only one consistent export", "export", fromCut, "--timeout", "5s")
			}
			if got := remainingTTL.ReplaceAllString(finish(exit.OK), "hour"); !strings.Contains(got, `last","value":"old",hour`+"\n") {
				t.Errorf("the export with %s lacks the old value with its TTL", kind)
			}
		}
	})
}

func TestBK5_AnExportAndABackupCanStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 3, Shards: 6, Latency: time.Millisecond})
		s.wantLines("")
		for range 10 {
			var both sync.WaitGroup
			for node, forExport := range []bool{false, true} {
				both.Go(func() {
					conn, began := s.cluster.Conn(node), time.Now()
					defer conn.Close()
					admin := adminv1.NewAdminClient(conn)
					cut, err := admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{ForExport: forExport})
					if took := time.Since(began); err != nil || !forExport && took > 200*time.Millisecond {
						t.Errorf("for an export: %t; after %s: %v", forExport, took, err)
					}
					time.Sleep(3 * time.Second) // longer than the other one retries
					if _, err := admin.EndCut(t.Context(), &adminv1.EndCutRequest{Cut: cut.GetCut()}); err != nil {
						t.Error(err)
					}
				})
			}
			both.Wait()
		}
	})
}

func TestBK5_AnExportThatLosesItsSnapshotFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk *quotafs.FS
		s, fromCut := siteWithBackupUser(t, nodetest.Options{Nodes: 1, Shards: 2,
			Configure: func(_ int, c *config.Config) { c.LowSpace, c.BallastSize = 16<<20, 1<<20 },
			WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
				var err error
				disk, err = quotafs.New(fs, "/data", 400<<20)
				if err != nil {
					t.Error(err)
				}
				return disk
			},
		})
		finish := s.stallExport(fromCut)
		s.must(nil, s.cluster.Servers[0].Stop())
		s.must(nil, s.cluster.Servers[0].Start())
		s.load(exit.Usage, finish(exit.Unavailable))

		finish = s.stallExport(fromCut)
		disk.FillUp(12 << 20)
		time.Sleep(30 * time.Second)
		if !strings.Contains(finish(exit.Unavailable), "snapshot was released") {
			t.Error("a stalled export kept its snapshot on a low disk")
		}
		s.wantStderr(exit.NoSpace, "free disk space", "export", fromCut)
		s.wantStderr(exit.OK, "records", "export")
	})
}

func TestPermissionsOfConsistentExportsAndRestoresUnderAnotherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		certs, dir := testcert.Dir(t, []string{"n1.test"}, []string{nodetest.Root, "ann"}), t.TempDir()
		s := site{T: t, cluster: nodetest.Start(t, nodetest.Options{Nodes: 1, Certs: certs}), home: t.TempDir()}
		as := func(user, command string, more ...string) []string {
			return append(append(strings.Fields(command), more...), "--certs", filepath.Join(certs, user))
		}
		for _, command := range []string{"put a/1 v", "role set r --read old/ --write old/", "user set ann --roles r", "access enforce"} {
			s.kvctl(as(nodetest.Root, command)...)
		}
		s.kvctl(as(nodetest.Root, "backup create --to", dir)...)
		s.wantStderr(exit.Unauthenticated, "nothing was written", as("ann", "backup restore --prefix a/ --into-prefix b/ --from", dir)...)
		s.wantStderr(exit.OK, "1 records", as("ann", "backup restore --prefix a/ --into-prefix old/ --from", dir)...)

		s.wantStderr(exit.OK, "1 records", as("ann", "export old/")...)
		export := as("ann", "export a/")
		s.wantStderr(exit.Unauthenticated, "denied", export...)
		s.kvctl(as(nodetest.Root, "role set r --may view")...)
		s.wantStderr(exit.Unauthenticated, "denied", export...)
		s.kvctl(as(nodetest.Root, "role set r --may backup")...)
		s.wantStderr(exit.OK, "1 records", export...)
		s.wantStderr(exit.Unauthenticated, "denied", append(export, "--piecewise")...)
	})
}
