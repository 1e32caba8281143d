package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	agekeys "filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/node/nodetest"
)

// site is a cluster, with kvctl and a client of all its databases.
type site struct {
	*testing.T
	cluster *nodetest.Cluster
	kv      *client.Client
	home    string
	certs   string      // the directory of kvctl's user; may be empty
	clock   clock.Clock // of kvctl; may be nil
}

func newSite(t *testing.T, shards int) site {
	return siteOf(t, nodetest.Options{Nodes: 1, Shards: shards})
}

func siteOf(t *testing.T, o nodetest.Options) site {
	s := site{T: t, cluster: nodetest.Start(t, o), home: t.TempDir()}
	var err error
	s.kv, err = cmdenv.OpenDatabase(t.Context(), database.All, s.cluster.Servers[0].Address(), []client.Option{client.WithDialer(s.cluster.Dial)})
	s.must(nil, err)
	t.Cleanup(func() { s.kv.Close() })
	return s
}

func (s site) must(_ any, err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s site) run(ctx context.Context, code int, stdin string, args ...string) string {
	s.Helper()
	stdout, _ := s.outputs(ctx, code, stdin, args...)
	return stdout
}

func (s site) outputs(ctx context.Context, code int, stdin string, args ...string) (string, string) {
	s.Helper()
	var stdout, stderr bytes.Buffer
	if got := cli.Run(ctx, cli.System{
		Args: append(args, "--endpoints", s.cluster.Servers[0].Address()), Dial: s.cluster.Dial, Clock: s.clock,
		Stdin: strings.NewReader(stdin), Stdout: &stdout, Stderr: &stderr,
		Getenv: func(name string) string {
			return map[string]string{"HOME": s.home, "RINGFORT_CONFIG": s.home + "/config.json", "RINGFORT_CERTS": s.certs}[name]
		},
	}); got != code {
		s.Errorf("%q: exit code %d, want %d:\n%s", args, got, code, &stderr)
	}
	return stdout.String(), stderr.String()
}

func (s site) kvctl(args ...string) string {
	s.Helper()
	return s.run(s.Context(), exit.OK, "", args...)
}

func (s site) load(code int, lines string, flags ...string) {
	s.Helper()
	s.run(s.Context(), code, lines, append([]string{"import", "-"}, flags...)...)
}

// redis runs commands such as "lpop key 2" in one transaction.
func (s site) redis(commands ...string) (client.TxnResult, error) {
	txn := s.kv.Txn()
	for _, text := range commands {
		words := bytes.Fields([]byte(text))
		txn.Then(collectionclient.Op(string(words[1]), collection.NewCommand(string(words[0]), words[2:]...)))
	}
	return txn.Commit(s.Context(), client.CrossSlot())
}

var remainingTTL = regexp.MustCompile(`"ttl_ms":3[56]\d{5}(,"expires":"[^"]+")?}`)

// wantLines compares an export with lines in any order. TTLs of about an hour are equal.
func (s site) wantLines(want string) {
	s.Helper()
	sorted := func(text string) []string {
		return slices.Sorted(strings.Lines(remainingTTL.ReplaceAllString(text, "hour")))
	}
	if got := sorted(s.kvctl("export")); !slices.Equal(got, sorted(want)) {
		s.Errorf("the cluster has\n%.120q, want\n%.120q", got, sorted(want))
	}
}

const everyType = `{"key":"s","value":"zero"}
{"db":1,"key":"s","value":"one"}
{"key":"` + database.Marker + `","value":"marked"}
{"key":"h","hash":[[{"base64":"/w=="},""]],"ttl_ms":3600000}
{"db":15,"key_base64":"/w==","set":["<\n>"]}
{"key":"l","list":["a","a",{"base64":"/w=="}]}
{"key":"z","zset":[["low","-inf"],["a",0.1],["b",1e+300],["high","inf"]]}
{"key":"x","stream":[["1-0","f","v","f","w"]],"last_id":"7-1"}
{"key":"trimmed","stream":[],"last_id":"9-0"}
`

// longList returns a line with a list of 2 KiB elements, of which a page has about 125.
func longList(key string, n int) string {
	elements := make([]string, n)
	for i := range elements {
		elements[i] = fmt.Sprintf(`"%-2048d"`, i)
	}
	return fmt.Sprintf(`{"key":%q,"list":[%s],"ttl_ms":3600000}`+"\n", key, strings.Join(elements, ","))
}

func TestCollectionsAndDatabasesRoundTripThroughExportsAndDumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newSite(t, 1), newSite(t, 2)
		from.load(exit.OK, everyType)
		from.wantLines(everyType)
		if got := from.kvctl("export", "s", "--database", "1") + from.kvctl("export", "tr"); strings.Count(got, "\n") != 2 || !strings.HasPrefix(got, `{"db":1,`) {
			t.Errorf("two prefixes have %s", got)
		}
		from.load(exit.OK, longList("long", 400))
		file := filepath.Join(t.TempDir(), "all.ndjson")
		from.kvctl("export", "--file", file)
		to.kvctl("import", file)
		to.kvctl("import", "--verify-only", file)
		to.wantLines(from.kvctl("export"))

		from.cluster.Servers[0].Stop()
		var dumped strings.Builder
		from.must(dump.Shard(&dumped, from.cluster.Servers[0].Image(), "/data", 2, time.Now()))
		to.wantLines(dumped.String())

		to.must(to.redis("lset long 0 other"))
		to.run(t.Context(), exit.Unhealthy, "", "import", "--verify-only", file)
	})
}

func TestBK3_APartOfACollectionNeverPassesForTheWhole(t *testing.T) {
	const first, second = `{"key":"q","list":["a"],"more":true}` + "\n", `{"key":"q","list":["b"],"offset":1}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		s.load(exit.Usage, second)
		s.load(exit.Usage, first)
		s.kvctl("backup", "create", "--to", dir)
		s.kvctl("del", "q")
		s.kvctl("backup", "restore", "--from", dir)
		if _, err := s.redis("lpop q"); !errors.Is(err, client.ErrWrongType) {
			t.Errorf("a pop from half a list: %v", err)
		}
		s.run(t.Context(), exit.Conflict, "", "export")
		s.load(exit.OK, first+first+second, "--if-absent")
		s.load(exit.OK, longList("q", 200), "--if-absent")
		s.wantLines(`{"key":"q","list":["a","b"]}` + "\n")

		to := restores.ClusterTarget{Client: s.kv, Timeout: time.Minute}
		version, err := to.Patch(t.Context(), "q", collection.Patch{Type: collection.List, Replace: true, Incomplete: true}, restores.Expiry{}, 0)
		s.must(nil, err)
		s.kvctl("del", "q")
		rest := collection.Patch{Type: collection.List, Elements: []collection.Element{{Name: collection.ListName(1)}}}
		if _, err := to.Patch(t.Context(), "q", rest, restores.Expiry{}, version); err == nil {
			t.Error("the last page was written after the others had been deleted")
		}
	})
}

func TestBK3_CollectionsAreRestoredToEveryPointInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, dir, keyFile := newSite(t, 2), t.TempDir(), filepath.Join(t.TempDir(), "key")
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		key, err := agekeys.GenerateX25519Identity()
		from.must(nil, errors.Join(err, os.WriteFile(keyFile, []byte(key.String()), 0o600)))
		from.load(exit.OK, everyType+longList("long", 700))
		from.kvctl("backup", "create", "--to", dir, "--to-key", key.Recipient().String())
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		var times, states []string
		remember := func() {
			time.Sleep(2 * time.Second)
			times, states = append(times, time.Now().Format(time.RFC3339Nano)), append(states, from.kvctl("export"))
			time.Sleep(2 * time.Second)
		}
		remember()
		from.must(from.redis("lpop long 300", "linsert l before a b", "zincrby z 1 a", "xadd trimmed * f v", "hset h f v"))
		from.must(from.redis("rpush long new"))
		from.kvctl("expire", "z", "1h")
		from.kvctl("persist", "h")
		from.load(exit.OK, longList("s", 200), "--database", "1")
		remember()
		from.must(from.redis("xdel x 1-0", "hset h g v")) // the stream's counters need the next format
		remember()
		from.must(from.redis("lpop l 4", "sadd l other"))
		from.kvctl("put", "z", "string")
		from.kvctl("expire", "long", "1s")
		from.kvctl("del", "x")
		remember()
		interrupt(exit.ErrInterrupted)
		follower.Wait()
		from.kvctl("backup", "verify", "--from", dir, "--read")
		segments, _ := filepath.Glob(filepath.Join(dir, "changes", "*"))
		for _, format := range []string{"4", "6"} {
			if !slices.ContainsFunc(segments, func(name string) bool {
				text, _ := os.ReadFile(name)
				return regexp.MustCompile(`"format": ?` + format).Match(text)
			}) {
				t.Errorf("no segment with transactions on collections has format %s, which earlier releases refuse (BK4)", format)
			}
		}

		to, restore := newSite(t, 3), []string{"backup", "restore", "--from", dir, "--key-file", keyFile}
		for i, at := range times {
			to.kvctl(append(restore, "--at", at)...)
			to.wantLines(states[i])
			to.must(to.kv.DeleteRange(t.Context(), client.All(), nil))
		}
		restore = append(restore, "--at", times[0])
		to.kvctl(append(restore, "--database", "1")...)
		to.wantLines(`{"db":1,"key":"s","value":"one"}` + "\n")
		to.run(t.Context(), exit.Conflict, "", restore...) // it is not empty
		to.kvctl(append(restore, "--if-absent")...)
		to.wantLines(states[0])
	})
}

func TestBK4_CollectionsAndDatabasesNeedTheExtendedFormat(t *testing.T) {
	for line, format := range map[string]int{`{"key":"k","value":""}`: 1, `{"db":1,"key":"k","value":""}`: 3, `{"key":"k","set":[""]}`: 3} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx, dir := newSite(t, 1), t.Context(), t.TempDir()
			conn := s.cluster.Conn(0)
			defer conn.Close()
			s.wantLines("")
			s.load(exit.OK, line)

			for range 2 { // the second backup does not read the shard
				s.kvctl("backup", "create", "--to", dir)
				time.Sleep(time.Second)
			}
			manifests, _ := filepath.Glob(filepath.Join(dir, "backups", "*"))
			if text, err := os.ReadFile(manifests[1]); !bytes.Contains(text, fmt.Appendf(nil, `"format": %d`, format)) {
				t.Errorf("the manifest of %s: %.30s, %v", line, text, err)
			}

			admin := adminv1.NewAdminClient(conn)
			cut, err := admin.CreateCut(ctx, &adminv1.CreateCutRequest{})
			s.must(nil, err)
			if _, err := admin.ReadCut(ctx, &adminv1.ReadCutRequest{Cut: cut.GetCut(), Shard: 2}); err == nil {
				t.Errorf("a read without extended of %s has succeeded", line)
			}
		})
	}
}

func TestAnImportNamesTheCollectionsThatItLeavesIncomplete(t *testing.T) {
	const lines = `{"key":"whole","list":["a"],"more":true}
{"key":"whole","list":["b"],"offset":1}
{"key":"half","list":["a"],"more":true}
{"key":"half","li`
	synctest.Test(t, func(t *testing.T) {
		_, stderr := newSite(t, 1).outputs(t.Context(), exit.Usage, lines, "import", "-")
		if !regexp.MustCompile(`warning: .?half`).MatchString(stderr) || strings.Count(stderr, "warning") != 1 {
			t.Errorf("want a warning about one key:\n%s", stderr)
		}
	})
}

func TestAnImportStaysInTheChosenDatabase(t *testing.T) {
	const live = `{"key":"k","value":"live"}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.load(exit.OK, live)
		s.load(exit.Usage, `{"db":0,"key":"k","ttl":-1,"type":"set","value":["a"],"size":1}`, "--database", "2")
		s.load(exit.Usage, `{"db":1,"key":"k","value":"v"}`, "--database", "0")
		s.load(exit.OK, `{"db":2,"key":"k","value":"v"}`, "--database", "2")
		both := filepath.Join(t.TempDir(), "both.ndjson")
		s.kvctl("export", "--file", both)
		plain := filepath.Join(t.TempDir(), "plain.ndjson")
		if err := os.WriteFile(plain, []byte(live+`{"db":2,"key":"other","value":"v"}`), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{both, plain} {
			s.run(t.Context(), exit.Usage, "", "import", file, "--database", "2")
			s.run(t.Context(), exit.Usage, "", "import", file, "--database", "2", "--skip-bad")
		}
		s.wantLines(live + `{"db":2,"key":"k","value":"v"}` + "\n")
	})
}

// interrupted is a target that accepts only the first patch of a collection.
type interrupted struct{ restores.ClusterTarget }

func (i interrupted) Patch(ctx context.Context, key string, patch collection.Patch, expiry restores.Expiry, version uint64) (uint64, error) {
	if !patch.Replace {
		return 0, exit.ErrInterrupted
	}
	return i.ClusterTarget.Patch(ctx, key, patch, expiry, version)
}

func TestBK3_AnInterruptedRestoreIsCompletedByAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx, dir := newSite(t, 1), t.Context(), t.TempDir()
		s.load(exit.OK, longList("q", 300))
		want, id := s.kvctl("export"), strings.TrimSpace(s.kvctl("backup", "create", "--to", dir))
		manifest, err := backup.Load(ctx, locations.Dir(dir), id)
		s.must(nil, err)
		to := interrupted{restores.ClusterTarget{Client: s.kv, Timeout: time.Minute}}
		if _, err := restores.Restore(ctx, &backup.Past{Manifest: manifest}, locations.Dir(dir), nil, to, restores.RestoreOptions{}); !errors.Is(err, exit.ErrInterrupted) {
			t.Fatalf("the restore returns %v", err)
		}
		if _, err := s.redis("rpush q new"); !errors.Is(err, client.ErrWrongType) {
			t.Errorf("a push that the next restore would discard: %v", err)
		}
		s.kvctl("backup", "restore", "--from", dir, "--if-absent")
		s.wantLines(want)
	})
}
