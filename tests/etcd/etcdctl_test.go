package etcd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

type etcdctl struct {
	t         *testing.T
	endpoints string
}

func (e etcdctl) process(line string) *process {
	return newProcess(e.t, "etcdctl", append([]string{"--endpoints=" + e.endpoints, "--command-timeout=1m", "--dial-timeout=1m"}, strings.Fields(line)...)...)
}

func (e etcdctl) run(line, input string) harness.Result {
	p := e.process(line)
	p.Stdin = strings.NewReader(input)
	return harness.Start(p.Cmd, p.Env).Wait()
}

// must runs a command that has to succeed and print lines that match the patterns.
func (e etcdctl) must(line string, patterns ...string) string {
	e.t.Helper()
	r := e.run(line, "")
	if r.Code != 0 {
		e.t.Fatal(r)
	}
	r.Wants(e.t, patterns...)
	return r.Stdout
}

func (e etcdctl) refused(line, pattern string) {
	e.t.Helper()
	r := e.run(line, "")
	if r.Code == 0 {
		e.t.Errorf("want a refusal: %v", r)
	}
	r.Wants(e.t, pattern)
}

func (e etcdctl) grant(seconds int) (id string) {
	return strings.Fields(e.must(fmt.Sprint("lease grant ", seconds), fmt.Sprintf(`granted with TTL\(%ds\)`, seconds)))[1]
}

func TestEtcdctlCommands(t *testing.T) {
	c := startCluster(t, "etcd-etcdctl")
	e := etcdctl{t, c.EtcdAddresses("")}
	e.must("put a 1", "^OK$")
	e.must("put a 2 --prev-kv", "^OK\na\n1$")
	e.must("get a --rev=2", "^a\n1$")
	e.run("txn", "value(\"a\") = \"2\"\n\nput b 3\n\nget a\n\n").Wants(t, "^SUCCESS$")
	e.must("get --from-key a --order=DESCEND --limit=1 --consistency=s", "^b\n3$")
	e.must("get --prefix a --stream", "^a\n2$")
	e.must("compaction 3 --physical", "compacted revision 3")
	e.refused("get a --rev=2", "required revision has been compacted")
	e.refused("watch a --rev=2", "required revision has been compacted")
	e.must("del a c", "^2$")

	lease := e.grant(600)
	e.must("put leased 1 --lease=" + lease)
	e.must("lease list", "found 1 leases\n"+lease)
	e.must("lease timetolive --keys "+lease, `attached keys\(\[leased\]\)`)
	e.must("lease keep-alive --once "+lease, `keepalived with TTL\(600\)`)
	e.must("lease revoke "+lease, "revoked")
	e.must("get leased --count-only --write-out=fields", `"Count" : 0`)
	e.must("lock job echo locked", "^locked$")

	for _, n := range c.Nodes {
		e.must("member list", "started, "+n.Name+", .*"+n.Etcd)
		e.must("endpoint health --cluster", n.Etcd+" is healthy")
	}
	var status []struct {
		Status struct {
			Header struct {
				Member uint64 `json:"member_id"`
			}
			Leader uint64
		}
	}
	harness.Check(t, json.Unmarshal([]byte(e.must("endpoint status --cluster --write-out=json")), &status))
	leaders := 0
	for _, s := range status {
		if s.Status.Leader == s.Status.Header.Member {
			leaders++
		}
	}
	if len(status) != len(c.Nodes) || leaders != 1 {
		t.Errorf("want three members and one leader: %+v", status)
	}
	e.must("alarm list")
	e.must("alarm disarm")
	e.must("auth status", "Authentication Status: false")
	e.must("defrag")

	e.endpoints = c.Nodes[0].Etcd
	for _, line := range []string{"member remove 1", "user list", "role add reader", "auth enable", "snapshot save " + filepath.Join(t.TempDir(), "db")} {
		e.refused(line, "kvctl ")
	}
}

func TestEtcdctlThroughKills(t *testing.T) {
	const ttl = 20
	c := startCluster(t, "etcd-etcdctl")
	e := etcdctl{t, c.EtcdAddresses("")}
	watch := e.process("watch --prefix --rev=1 killed/").start()
	lease := e.grant(ttl)
	e.process("lease keep-alive " + lease).start()
	holder := e.process(fmt.Sprint("lock job --ttl=", ttl)).start()
	holder.await("job/")
	leader := e.process("elect chief first").start()
	leader.await("first")
	observer := e.process("elect --listen chief").start()
	waiter := e.process(fmt.Sprint("lock job --ttl=", ttl)).start()
	candidate := e.process("elect chief second").start()

	events := ""
	c.KillEach(func(dead *harness.Node) {
		e.must("put --lease=" + lease + " killed/" + dead.Name + " yes")
		events += "PUT\nkilled/" + dead.Name + "\nyes\n"
		watch.await(events)
	})
	unrenewed := e.grant(ttl)
	c.Eventually("a lease expires", timeout, func() bool { return strings.Contains(e.must("lease timetolive "+unrenewed), "already expired") })
	e.must("get killed/ --prefix --count-only --write-out=fields", `"Count" : 3`)
	if watch.output() != events || strings.Contains(waiter.output(), "job/") || strings.Contains(candidate.output(), "second") {
		t.Fatal("an event was repeated, or the lock or the leadership has passed on")
	}

	harness.Check(t, holder.Process.Kill())
	harness.Check(t, leader.Process.Signal(os.Interrupt))
	candidate.await("second")
	observer.await("second")
	waiter.await("job/")
}
