package postgres

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/postgres/shop"
)

// inDoubtTTL is shorter than the default, so that it ends many times during a test.
const inDoubtTTL = 4 * time.Second

// site is a database and a prefix, which several services share.
type site struct {
	t      *testing.T
	db     *database
	ledger *ledger
	flags  []string
}

// newSite takes flags for all its services.
func (s servers) newSite(t *testing.T, flags ...string) *site {
	db := s.newDatabase(t, shop.Schema)
	flags = append(flags, "-target=kv://"+s.cluster.Endpoints(), "-prefix="+db.name)
	return &site{t, db, newLedger(), flags}
}

// startReleased starts a shop that was built from the source of the last release.
func (s *site) startReleased(name string, flags ...string) *service {
	return s.start(name, "invalidating", flags, "invalidate")
}

// startCurrent starts a shop with today's library.
func (s *site) startCurrent(name string, flags ...string) *service {
	return s.start(name, "changing", append(flags, fmt.Sprint("-in-doubt-ttl=", inDoubtTTL)), "change", "store")
}

// service is a process of the shop. The test owns its listener, so callers wait while it restarts.
type service struct {
	*site
	name string
	ways []string // in which it writes, unless a test asks for another

	args     []string
	listener *os.File
	log      *os.File
	url      string
	http     *http.Client
	cmd      *exec.Cmd
	output   sync.WaitGroup
}

func (s *site) start(name, program string, flags []string, ways ...string) *service {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	harness.Check(s.t, err)
	defer listener.Close()
	file, err := listener.File()
	harness.Check(s.t, err)

	args := []string{shopProgram(s.t, program), "-database=" + s.db.address + " pool_max_conns=24 application_name=" + name}
	args = append(args, s.flags...)
	p := &service{
		site: s, name: name, ways: ways, args: append(args, flags...),
		listener: file, log: logOnFailure(s.t, name), url: "http://" + listener.Addr().String(),
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: timeout},
	}
	p.run()
	s.t.Cleanup(func() {
		p.kill()
		harness.Check(s.t, file.Close())
	})
	return p
}

// run starts the process, and passes the promises that it prints to the ledger.
func (s *service) run() {
	cmd := exec.Command(s.args[0], s.args[1:]...)
	cmd.ExtraFiles = []*os.File{s.listener}
	cmd.Stderr = s.log
	harness.EndWithParent(cmd)
	stdout, err := cmd.StdoutPipe()
	harness.Check(s.t, err)
	harness.Check(s.t, cmd.Start())
	s.cmd = cmd
	s.output.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			var id string
			var revision int64
			if _, err := fmt.Sscan(lines.Text(), &id, &revision); err != nil {
				s.t.Errorf("%s has printed %q: %v", s.name, lines.Text(), err)
			}
			s.ledger.promised(id, revision)
		}
	})
}

func (s *service) signal(signal syscall.Signal) { harness.Check(s.t, s.cmd.Process.Signal(signal)) }

func (s *service) kill() {
	if s.cmd == nil {
		return
	}
	s.signal(syscall.SIGKILL)
	s.output.Wait()
	err := s.cmd.Wait()
	if s.cmd.ProcessState.Exited() {
		s.t.Errorf("%s had exited before it was killed: %v", s.name, err)
	}
	s.cmd = nil
	s.http.CloseIdleConnections()
}

func (s *service) call(ctx context.Context, method, path string) (numbers []int64, _ error) {
	request, err := http.NewRequestWithContext(ctx, method, s.url+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := s.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s %.60s: %s", s.name, method, path, body)
	}
	err = json.Unmarshal(body, &numbers)
	return numbers, err
}

// read returns the revisions of products, and records them in the ledger.
func (s *service) read(ctx context.Context, ids ...string) ([]int64, error) {
	began := time.Now()
	revisions, err := s.call(ctx, http.MethodGet, "/products?"+url.Values{"id": ids}.Encode())
	for i, revision := range revisions {
		s.ledger.record(read{s.name, ids[i], revision, began})
	}
	return revisions, err
}

// write raises the revision of a product. Package shop describes the parameters.
func (s *service) write(ctx context.Context, id, parameters string) error {
	revisions, err := s.call(ctx, http.MethodPost, "/products/"+id+"?"+parameters)
	if err == nil {
		s.ledger.promised(id, revisions[0]) // The printed promise may arrive after the caller's next read.
	}
	return err
}

// mustRead and the following methods end the test after an error, so only its own goroutine may call them.
func (s *service) mustRead(ids ...string) []int64 {
	s.t.Helper()
	revisions, err := s.read(s.t.Context(), ids...)
	harness.Check(s.t, err)
	return revisions
}

// loads returns how often the process has loaded any of the products.
func (s *service) loads(ids ...string) (total int64) {
	s.t.Helper()
	counts, err := s.call(s.t.Context(), http.MethodGet, "/loads?"+url.Values{"id": ids}.Encode())
	harness.Check(s.t, err)
	for _, count := range counts {
		total += count
	}
	return total
}

// awaitCached reads products until that takes no load. Their marks are then no longer live.
func (s *service) awaitCached(ids ...string) {
	s.t.Helper()
	harness.Eventually(s.t, fmt.Sprint(s.name, " caches ", ids), timeout, func() bool {
		s.mustRead(ids...)
		before := s.loads(ids...)
		s.mustRead(ids...)
		return s.loads(ids...) == before || !harness.Pause(s.t.Context(), time.Second/2)
	})
}
