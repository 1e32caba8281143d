package released

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/tests/harness"
)

func TestMain(m *testing.M) {
	harness.Overlay = os.Getenv("RINGFORT_OVERLAY") // set by make mutants
	os.Exit(harness.Main(m))
}

// TestDataOpensWhole starts today's nodes on what released builds left in their data
// directories: each key has its value, version and deadline, and counters go on.
func TestDataOpensWhole(t *testing.T) {
	left, err := filepath.Glob(filepath.Join("testdata", "*", "*.tar.gz"))
	if err != nil || len(left) == 0 {
		t.Fatalf("no data directories: %v", err)
	}
	for _, archive := range left {
		name := strings.TrimSuffix(archive, ".tar.gz")
		t.Run(filepath.ToSlash(strings.TrimPrefix(name, "testdata/")), func(t *testing.T) {
			want, dir := readFile(t, name+".ndjson"), unpacked(t, archive)
			secure := filepath.Base(name) == "reshaped"
			if secure { // The archive has no private keys, so the cluster gets a new CA.
				if err := os.Rename(testcert.Dir(t, nil, []string{"root", "reader", "former", "deleted"}), filepath.Join(dir, "cluster.certs")); err != nil {
					t.Fatal(err)
				}
			}
			opened := time.Now()
			c := harness.New(t, dir, local.Config{})
			if filepath.Base(name) == "deleting" { // The lists have only the keys that its job must spare.
				awaitDeleteJob(t, c, opened)
			}
			if filepath.Base(name) == "reshard" {
				awaitReshard(t, c)
				c.Kvctl("settings", "get", "notify-keyspace-events").Wants(t, "^[Egx]{3}$")
			}
			kvctl := func(args ...string) string { return c.Must(0, args...).Stdout }
			// The nodes were killed behind one more write, whose version is not in the list.
			if got := kvctl("get", "user/60"); filepath.Base(name) == "three" && got != "last\n" {
				t.Errorf("the last acknowledged write is gone: user/60 is %q", got)
			}
			got := kvctl("scan", "-o", "ndjson")
			if then, now := without(want, "user/60"), without(got, "user/60"); then != now {
				t.Errorf("the keys have changed. Then:\n%.4000s\nnow:\n%.4000s", then, now)
			}
			if hasVersion4(archive) {
				checkExport(t, c.Operator, name)
			}
			if got := kvctl("add", "counter", "1"); got != "43\n" {
				t.Errorf("the counter was 42, and one more is %q", got)
			}
			kvctl("cluster", "verify")
			if filepath.Base(name) == "repaired" {
				checkSetAside(t, c)
			}
			if filepath.Base(name) == "locked" { // These wait until the recorded shared locks are released.
				kvctl("put", "read/{a}", "x")
				kvctl("put", "read/{c}", "x")
			}
			if filepath.Base(name) == "purged" {
				checkPurge(t, c, name)
			}
			if filepath.Base(name) == "copysets" {
				checkCopysets(t, c, name)
			}
			if filepath.Base(name) == "restored" {
				checkFormerLocation(t, c)
			}
			if secure {
				checkAccess(t, c, name)
			}
			if secure && hasVersion4(archive) {
				checkSettings(t, c.Operator)
				checkSchedule(t, c, name)
			}
			if secure && hasVersion8(archive) {
				checkQuotas(t, c.Operator)
			}
			if secure && versionOf(archive) >= 9 {
				c.Kvctl("settings", "get", "verify-rate", "-o", "json").Wants(t, `"cluster_value": "auto"`)
				checkDeletedUser(t, c)
				checkBackupKeys(t, c)
			}
			checkNamespaces(t, c, name, false)
		})
	}
}

// without is the lines but those of one key.
func without(lines, key string) string {
	var b strings.Builder
	for line := range strings.Lines(lines) {
		if !strings.HasPrefix(line, `{"key":"`+key+`"`) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// versionOf returns the cluster version of the release that has written a path in testdata.
func versionOf(path string) int {
	version, _ := strconv.Atoi(regexp.MustCompile(`\blevel(\d+)\b`).FindStringSubmatch(path)[1]) // these are digits
	return version
}

// hasVersion4 reports whether a path in testdata is from a release with collections, databases, settings
// and schedules.
func hasVersion4(path string) bool { return versionOf(path) >= 4 }

// checkExport compares all databases, including the elements of their collections. It leaves etcd
// namespaces to checkNamespaces, because a copy or a compaction changes their records.
func checkExport(t *testing.T, c harness.Operator, name string) {
	remaining := regexp.MustCompile(`("ttl_ms":)\d+(,"expires":"[^"]+")?`)
	namespaces := regexp.MustCompile(`(?m)^\{"db":16,.*\n`)
	stable := func(export string) []string {
		export = namespaces.ReplaceAllString(export, "")
		return strings.Split(remaining.ReplaceAllString(without(export, "user/60"), "$1"), "\n")
	}
	got, want := stable(c.Must(0, "export").Stdout), stable(readFile(t, name+".export"))
	if !slices.Equal(got, want) {
		t.Errorf("the export is:\n%.120q\nwant:\n%.120q", got, want)
	}
}

func checkSettings(t *testing.T, c harness.Operator) {
	c.Kvctl("settings", "get", "max-value-bytes").Wants(t, "2097152")
	c.Kvctl("settings", "get", "repair-after").Wants(t, "45m")
}

// checkSchedule compares the schedule and its last backup. Its location is gone, so it does not run.
func checkSchedule(t *testing.T, c *harness.Cluster, name string) {
	var got, want struct {
		Location   string
		Every      float64 `json:"every_s"`
		Keep       float64 `json:"keep_s"`
		Continuous bool
		Last       struct{ ID string }
	}
	harness.Check(t, json.Unmarshal([]byte(readFile(t, name+".schedule.json")), &want))
	c.Schedule(&got) // its location no longer exists
	if got != want {
		t.Errorf("the schedule is %+v, want %+v", got, want)
	}
}

// checkAccess checks that the recorded users, limits and roles are present and enforced.
func checkAccess(t *testing.T, c *harness.Cluster, name string) {
	for _, kind := range []string{"user", "role"} {
		if got, want := c.Must(0, kind, "list", "-o", "json").Stdout, readFile(t, name+"."+kind+".json"); got != want {
			t.Errorf("%s list:\n%s\nwant:\n%s", kind, got, want)
		}
	}
	const denied = 8
	for _, tc := range []struct {
		user, key string
		code      int
	}{{"reader", "user/01", 0}, {"reader", "counter", denied}, {"former", "user/01", denied}} {
		if r := c.Kvctl("get", tc.key, "--certs", filepath.Join(c.Certs(), "..", tc.user)); r.Code != tc.code {
			t.Errorf("want exit code %d: %v", tc.code, r)
		}
	}
}

func exists(t *testing.T, path string) bool {
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		harness.Check(t, err)
	}
	return err == nil
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// unpacked returns a temporary directory with the contents of an archive.
func unpacked(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(archive, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	plain, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			if err := os.MkdirAll(path, 0o755); err != nil {
				return err
			}
			continue
		}
		content, err := io.ReadAll(files)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return err
		}
	}
}
