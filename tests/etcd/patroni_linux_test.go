package etcd

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// leaderTTL is the shortest that Patroni supports.
const leaderTTL = 20 * time.Second

const patroniConfig = `
scope: test
name: %[1]s
etcd3: {%[2]s}
restapi: {listen: "127.0.0.1:%[3]d", connect_address: "127.0.0.1:%[3]d"}
bootstrap:
  dcs: {ttl: %[7]v, loop_wait: 2, retry_timeout: 9}
  initdb: [no-sync, {auth: trust}]
postgresql:
  listen: 127.0.0.1:%[4]d
  connect_address: 127.0.0.1:%[4]d
  data_dir: %[5]s/data
  pgpass: %[5]s/pgpass
  bin_dir: %[6]s
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: test}}
  parameters: {unix_socket_directories: %[5]s}
`

// member is a Patroni and its PostgreSQL.
type member struct {
	*process
	dir, bin string
	port     int
}

// startMember takes the settings for etcd.
func startMember(c *harness.Supervised, index int, etcd string) *member {
	t := c.T
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(bins) == 0 {
		t.Fatal("install the Debian packages patroni, python3-etcd and postgresql")
	}
	dir, err := os.MkdirTemp("", "ringfort-patroni-") // Another user cannot enter t.TempDir.
	harness.Check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	m := &member{newProcess(t, "patroni", "patroni.yml"), dir, filepath.Dir(bins[0]), otherPort(2 * index)}
	config := fmt.Sprintf(patroniConfig, fmt.Sprint("pg", index), etcd, m.port+1, m.port, dir, m.bin, leaderTTL.Seconds())
	harness.Check(t, os.WriteFile(filepath.Join(dir, "patroni.yml"), []byte(config), 0o644))
	m.Dir = dir
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root.
		owner, err := user.Lookup("postgres")
		harness.Check(t, err)
		uid, _ := strconv.Atoi(owner.Uid)
		gid, _ := strconv.Atoi(owner.Gid)
		harness.Check(t, os.Chown(dir, uid, gid))
		m.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	m.start()
	t.Cleanup(m.crash)
	return m
}

// crash ends both programs at once, so that Patroni cannot give up its lease.
func (m *member) crash() {
	_ = m.Process.Kill() // It may have ended already.
	file := filepath.Join(m.dir, "data", "postmaster.pid")
	lines, _ := os.ReadFile(file)
	first, _, _ := strings.Cut(string(lines), "\n")
	if pid, err := strconv.Atoi(first); err == nil && pid > 0 {
		_ = syscall.Kill(pid, syscall.SIGQUIT) // An immediate shutdown also frees the shared memory.
		_ = os.Remove(file)
	}
}

func (m *member) sql(query string) harness.Result {
	psql := exec.Command(filepath.Join(m.bin, "psql"), "-XAtq", "-h", "127.0.0.1", "-p", fmt.Sprint(m.port), "-U", "postgres", "-c", query)
	return harness.Start(psql, m.Env).Wait()
}

func (m *member) awaitSQL(query, want string) {
	m.t.Helper()
	harness.Eventually(m.t, query+" returns "+want, timeout, func() bool {
		return harness.Pause(m.t.Context(), time.Second/2) && strings.TrimSpace(m.sql(query).Stdout) == want
	})
}

func (m *member) tryPatronictl(args ...string) harness.Result {
	return harness.Start(exec.Command("patronictl", append([]string{"-c", filepath.Join(m.dir, "patroni.yml")}, args...)...), m.Env).Wait()
}

func (m *member) patronictl(args ...string) harness.Result {
	m.t.Helper()
	r := m.tryPatronictl(args...)
	if r.Code != 0 {
		m.t.Fatal(r)
	}
	return r
}

func TestPatroni(t *testing.T) {
	c := startCluster(t, "etcd-patroni")
	hosts := fmt.Sprintf("hosts: %q", c.EtcdAddresses(""))
	primary := startMember(c, 0, hosts)
	primary.await("the leader with the lock")
	primary.awaitSQL("create table rows as select 1 as n; select count(*) from rows", "1")
	replica := startMember(c, 1, hosts)
	replica.awaitSQL("select count(*) from rows", "1")

	t.Log("both members follow a change of their settings while each node is dead")
	megabytes := 10
	c.KillEach(func(*harness.Node) {
		megabytes++
		size := fmt.Sprint(megabytes, "MB")
		primary.patronictl("edit-config", "--force", "--pg", "work_mem="+size)
		primary.awaitSQL("show work_mem", size)
		replica.awaitSQL("show work_mem", size)
	})
	harness.Pause(t.Context(), leaderTTL) // A lease that is no longer renewed would end meanwhile.
	primary.patronictl("list", "--format=tsv").Wants(t, `pg0\t.*\tLeader\trunning\t1\t`, `pg1\t.*\tReplica\t\w+\t1\t`)
	if strings.Contains(primary.output(), "demot") {
		t.Fatal("the primary has stepped down")
	}

	t.Log("the replica takes over when the primary and a node crash together")
	primary.awaitSQL("insert into rows values (2) returning n", "2")
	replica.awaitSQL("select count(*) from rows", "2")
	primary.crash()
	c.Nodes[0].Kill()
	replica.awaitSQL("insert into rows values (3); select count(*) from rows", "3")
	replica.await("the leader with the lock")
	t.Log("\n" + replica.patronictl("list").Stdout)
}
