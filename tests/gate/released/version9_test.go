package released

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

// namespace is an entry of kvctl namespace list.
type namespace struct {
	Name, State     string
	Revision        int64
	Compacted       int64 `json:"compact_revision"`
	Keys, Leases    int64
	Quota           int64   `json:"quota_bytes"`
	RetainRevisions int64   `json:"retain_revisions"`
	RetainSeconds   float64 `json:"retain_seconds"`
}

// etcdKey is a key in a response of the JSON gateway.
type etcdKey struct {
	Key, Value     []byte
	Created        string `json:"create_revision"`
	Modified       string `json:"mod_revision"`
	Version, Lease string
}

// etcdUsers reach the namespaces default and shop. The first one was recorded without a namespace.
var etcdUsers = []string{"unassigned", "assigned"}

// recordedNamespaces returns the namespaces of a recording, and the keys that each of etcdUsers has read.
// Recordings that have none lack the file.
func recordedNamespaces(t *testing.T, name string) (namespaces []namespace, keys [][]etcdKey) {
	if !exists(t, name+".etcd") {
		return nil, nil
	}
	values := json.NewDecoder(strings.NewReader(readFile(t, name+".etcd")))
	for range etcdUsers {
		var read struct{ KVs []etcdKey }
		harness.Check(t, values.Decode(&read))
		keys = append(keys, read.KVs)
	}
	var list struct{ Namespaces []namespace }
	harness.Check(t, values.Decode(&list))
	return list.Namespaces, keys
}

// checkNamespaceList compares the sizes and limits. A copy, which a restore or a promotion makes, raises
// its revision when it is first used.
func checkNamespaceList(t *testing.T, c harness.Operator, name string, isCopy bool) {
	want, _ := recordedNamespaces(t, name)
	if want == nil {
		return
	}
	var got struct{ Namespaces []namespace }
	c.JSON(&got, "namespace", "list")
	if len(got.Namespaces) != len(want) {
		t.Fatalf("the namespaces are %+v, want %+v", got.Namespaces, want)
	}
	for i, n := range got.Namespaces {
		if isCopy {
			want[i].Revision, want[i].Compacted = n.Revision, n.Compacted
		}
		if n != want[i] {
			t.Errorf("the namespace is %+v, want %+v", n, want[i])
		}
	}
}

// checkNamespaces also uses each namespace as its recorded user.
func checkNamespaces(t *testing.T, c *harness.Cluster, name string, isCopy bool) {
	checkNamespaceList(t, c.Operator, name, isCopy)
	namespaces, keys := recordedNamespaces(t, name)
	for i, n := range namespaces {
		g := newGateway(t, c, etcdUsers[i])
		var read struct {
			Header struct {
				Revision int64 `json:",string"`
			}
			KVs []etcdKey
		}
		g.call("kv/range", `{"key":"AA==","range_end":"AA=="}`, &read)
		if got := read.Header.Revision; got < n.Revision || (got > n.Revision) != isCopy {
			t.Errorf("%s had revision %d, and has %d; it is a copy: %t", n.Name, n.Revision, got, isCopy)
		}
		if !reflect.DeepEqual(read.KVs, keys[i]) {
			t.Errorf("%s reads %q, want %q", etcdUsers[i], read.KVs, keys[i])
		}
		if !isCopy && n.Compacted < n.Revision {
			g.checkHistory()
		}
		g.checkLease()
	}
}

// gateway is a user of the first node's JSON gateway.
type gateway struct {
	t          *testing.T
	url, token string
	transport  *http.Transport
}

func newGateway(t *testing.T, c *harness.Cluster, user string) gateway {
	g := gateway{t: t, transport: &http.Transport{DisableKeepAlives: true}}
	g.token = strings.TrimSpace(c.Must(0, "user", "token", user).Stdout)
	g.url = "http://" + c.Node("n1").EtcdAddress
	if c.Certs() != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(readFile(t, filepath.Join(c.Certs(), "ca.crt"))))
		g.transport.TLSClientConfig = &tls.Config{RootCAs: roots}
		g.url = "https://" + c.Node("n1").EtcdAddress
	}
	return g
}

// call decodes one message of the response into each target.
func (g gateway) call(method, body string, into ...any) {
	g.t.Helper()
	request, err := http.NewRequestWithContext(g.t.Context(), "POST", g.url+"/v3/"+method, strings.NewReader(body))
	harness.Check(g.t, err)
	request.Header.Set("Authorization", g.token)
	response, err := (&http.Client{Transport: g.transport, Timeout: stepTimeout}).Do(request)
	harness.Check(g.t, err)
	defer response.Body.Close()
	messages := json.NewDecoder(response.Body)
	if response.StatusCode != http.StatusOK {
		var refusal any
		_ = messages.Decode(&refusal) // the status is reason enough
		g.t.Fatalf("%s %s returns %s: %v", method, body, response.Status, refusal)
	}
	for _, target := range into {
		harness.Check(g.t, messages.Decode(target))
	}
}

// checkHistory watches the key color from the oldest revision that was not compacted.
func (g gateway) checkHistory() {
	var created any
	var replay struct {
		Result struct{ Events []struct{ KV etcdKey } }
	}
	g.call("watch", `{"create_request":{"key":"Y29sb3I=","start_revision":3}}`, &created, &replay)
	var got []string
	for _, e := range replay.Result.Events {
		got = append(got, fmt.Sprintf("%s at %s", e.KV.Value, e.KV.Modified))
	}
	if want := []string{"green at 3", "blue at 4"}; !slices.Equal(got, want) {
		g.t.Errorf("the history is %q, want %q", got, want)
	}
}

// checkLease revokes the recorded lease, which must take the key held with it.
func (g gateway) checkLease() {
	var lease struct{ GrantedTTL string }
	g.call("lease/timetolive", `{"ID":7}`, &lease)
	g.call("lease/revoke", `{"ID":7}`)
	var read struct{ KVs []etcdKey }
	g.call("kv/range", `{"key":"aGVsZA=="}`, &read)
	if lease.GrantedTTL != "2880000000" || len(read.KVs) > 0 {
		g.t.Errorf("the lease had the TTL %s, and has left %q", lease.GrantedTTL, read.KVs)
	}
}

// checkDeletedUser creates the deleted user again. Its certificate is as old as that of the reader, which works.
func checkDeletedUser(t *testing.T, c *harness.Cluster) {
	const denied = 8
	c.Must(0, "user", "set", "deleted", "--roles", "readers")
	if r := c.Kvctl("get", "user/01", "--certs", filepath.Join(c.Certs(), "..", "deleted")); r.Code != denied {
		t.Errorf("want a refusal of the certificate from before the deletion: %v", r)
	}
}

// checkBackupKeys makes a backup in a new location, which has no keys of its own.
func checkBackupKeys(t *testing.T, c *harness.Cluster) {
	dir := t.TempDir()
	c.Must(0, "backup", "create", "--to", dir)
	c.Must(0, "backup", "list", "--from", dir, "-o", "json").Wants(t, agePublicKey)
}

func TestAFencedRestoreKeepsClientsOutUntilItIsResumed(t *testing.T) {
	eachRestore(t, true, func(t *testing.T, c *harness.Cluster, name string) {
		backup := strings.TrimSpace(readFile(t, name+".mark"))
		c.Kvctl("cluster", "status").Wants(t, "the restore of backup "+regexp.QuoteMeta(backup)+" is incomplete")
		if r := c.Kvctl("get", "key/1", "--timeout", "1s"); r.Code == 0 || !strings.Contains(r.Stderr, "until its restore is complete") {
			t.Errorf("want a refusal because of the restore: %v", r)
		}

		location := filepath.Join(filepath.Dir(name), "location")
		resume := []string{"backup", "restore", "--from", unpacked(t, location+".tar.gz")}
		if filepath.Base(name) == "shared" {
			resume = append(resume, "--parts", "3")
		}
		c.Must(0, resume...)
		got, want := parseItems(t, c.Must(0, "scan", "-o", "ndjson").Stdout), parseItems(t, readFile(t, location+".ndjson"))
		if !slices.Equal(got, want) {
			t.Errorf("the restore has left %d keys, which differ from the %d of the backup", len(got), len(want))
		}
	})
}

// eachRestore opens the clusters with an unfinished restore, of the releases with fences or of those without.
func eachRestore(t *testing.T, fenced bool, check func(t *testing.T, c *harness.Cluster, name string)) {
	marks, err := filepath.Glob(filepath.Join("testdata", "*", "restores", "*.mark"))
	marks = slices.DeleteFunc(marks, func(mark string) bool { return (versionOf(mark) >= 9) != fenced })
	if err != nil || len(marks) == 0 {
		t.Fatalf("no unfinished restores: %v", err)
	}
	for _, mark := range marks {
		name := strings.TrimSuffix(mark, ".mark")
		t.Run(strings.TrimPrefix(filepath.ToSlash(name), "testdata/"), func(t *testing.T) {
			check(t, harness.New(t, unpacked(t, name+".tar.gz"), local.Config{}), name)
		})
	}
}
