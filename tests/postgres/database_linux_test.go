package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/ringfort/ringfort/tests/harness"
)

// startPostgres starts a server that ends with the test, and returns its connection string.
func startPostgres(t *testing.T, port int) string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // The pattern is valid.
	if len(found) == 0 {
		t.Fatal("PostgreSQL is not installed; make postgres-packages installs it")
	}
	bin := filepath.Dir(found[len(found)-1])
	dir, err := os.MkdirTemp("", "ringfort-postgres-") // Another user cannot enter t.TempDir.
	harness.Check(t, err)
	t.Cleanup(func() { harness.Check(t, os.RemoveAll(dir)) })
	// A superuser can run programs, so the other users of this machine must not get in.
	password := rand.Text()
	harness.Check(t, os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o644))

	// SIGQUIT is an immediate shutdown, which also frees the shared memory.
	attributes := &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT, Credential: ownerOf(t, dir)}
	log := logOnFailure(t, "PostgreSQL")
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, program), args...)
		cmd.Dir = dir
		cmd.Stderr = log
		cmd.SysProcAttr = attributes
		return cmd
	}
	harness.Check(t, command("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--auth=password", "--pwfile=password", "--username=shop", "data").Run())
	server := command("postgres", "-D", "data", "-h", "127.0.0.1", "-p", fmt.Sprint(port), "-k", "", "-N", "500")
	harness.Check(t, server.Start())
	t.Cleanup(func() {
		harness.Check(t, server.Process.Signal(syscall.SIGQUIT))
		harness.Check(t, server.Wait())
	})

	address := fmt.Sprintf("host=127.0.0.1 port=%d user=shop password=%s sslmode=disable", port, password)
	db := connect(t, address+" dbname=postgres")
	harness.Eventually(t, "PostgreSQL answers", timeout, func() bool { return db.Ping(t.Context()) == nil })
	return address
}

// ownerOf gives a directory to the user postgres if the test runs as root, which PostgreSQL refuses.
func ownerOf(t *testing.T, dir string) *syscall.Credential {
	if os.Getuid() != 0 {
		return nil
	}
	owner, err := user.Lookup("postgres")
	harness.Check(t, err)
	uid, err := strconv.Atoi(owner.Uid)
	harness.Check(t, err)
	gid, err := strconv.Atoi(owner.Gid)
	harness.Check(t, err)
	harness.Check(t, os.Chown(dir, uid, gid))
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

// database is the test's own connection to one database.
type database struct {
	*pgxpool.Pool
	t       *testing.T
	name    string
	address string
}

func connect(t *testing.T, address string) *pgxpool.Pool {
	pool, err := pgxpool.New(context.Background(), address+" pool_max_conns=16")
	harness.Check(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func (s servers) newDatabase(t *testing.T, schema string) *database {
	name := "shop_" + strings.ToLower(rand.Text()[:8])
	_, err := connect(t, s.postgres+" dbname=postgres").Exec(t.Context(), "CREATE DATABASE "+name)
	harness.Check(t, err)
	address := s.postgres + " dbname=" + name
	db := &database{connect(t, address), t, name, address}
	db.run(schema)
	return db
}

func (db *database) run(statement string, args ...any) {
	db.t.Helper()
	_, err := db.Exec(db.t.Context(), statement, args...)
	harness.Check(db.t, err)
}

// hold runs a statement in a transaction, which keeps its locks until release is called.
func (db *database) hold(statement string, args ...any) (release func()) {
	db.t.Helper()
	tx, err := db.Begin(db.t.Context())
	harness.Check(db.t, err)
	db.t.Cleanup(func() { _ = tx.Rollback(context.Background()) }) // It has ended, unless the test has failed.
	_, err = tx.Exec(db.t.Context(), statement, args...)
	harness.Check(db.t, err)
	return func() { harness.Check(db.t, tx.Rollback(db.t.Context())) }
}

// awaitSessions waits until a service has a number of sessions that meet a condition.
func (db *database) awaitSessions(s *service, condition string, want int) {
	db.t.Helper()
	query := `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = $1 AND ` + condition
	harness.Eventually(db.t, fmt.Sprintf("%s has %d sessions with %s", s.name, want, condition), timeout, func() bool {
		var count int
		harness.Check(db.t, db.QueryRow(db.t.Context(), query, s.name).Scan(&count))
		return count == want
	})
}

// Conditions for awaitSessions.
const (
	waitingForLock = "wait_event_type = 'Lock'"
	connected      = "true"
)

// revisions returns those of all products.
func (db *database) revisions(ctx context.Context) (map[string]int64, error) {
	var id string
	var revision int64
	all := make(map[string]int64)
	rows, _ := db.Query(ctx, `SELECT id, revision FROM products`) // The rows carry the error.
	_, err := pgx.ForEachRow(rows, []any{&id, &revision}, func() error {
		all[id] = revision
		return nil
	})
	return all, err
}
