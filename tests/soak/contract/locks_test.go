package contract

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var lockRounds = flag.Int("contract.lock-rounds", 1, "how often each kind of fault strikes a holder of kvctl lock")

const lockTTL = 3 * time.Second

// lockedScript appends its token to a journal from a child process that ignores SIGTERM. If the file
// "wanted" exists, it becomes the next fault's victim, and continues until the file "victim" is removed.
const lockedScript = `cd "$1" || exit
echo "start $RINGFORT_LOCK_TOKEN" >> journal
(
	trap '' TERM
	work() { sleep 0.05; echo "work $RINGFORT_LOCK_TOKEN" >> journal; }
	work; work
	if rm wanted 2> /dev/null; then
		echo "$2" > victim
		while [ -e victim ]; do work; done
	fi
) &
wait
echo finished`

// contenders are processes that repeat kvctl lock.
type contenders struct {
	*harness.Cluster
	dir     string
	running [5]atomic.Pointer[os.Process]

	finished, lost, killed, notRun atomic.Int64
}

func TestLockedCommandsNeverOverlap(t *testing.T) {
	c, r := &contenders{Cluster: newCluster(t), dir: t.TempDir()}, random(newSeed(t), 1)
	names, err := c.Names()
	harness.Check(t, err)
	stop := c.start()
	defer stop()
	for range *lockRounds {
		for _, count := range []int{1, 2} { // two nodes are the quorum
			r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			c.strike(func(*os.Process) {
				harness.Check(t, c.Kill(t.Context(), names[:count]...))
				harness.Pause(t.Context(), between(r, lockTTL, 2*lockTTL))
				c.Apply(local.Config{})
			})
			c.strike(func(*os.Process) {
				harness.Check(t, c.Pause(t.Context(), names[:count]...))
				harness.Pause(t.Context(), between(r, lockTTL, 2*lockTTL))
				harness.Check(t, c.Resume(t.Context(), names[:count]...))
				harness.Pause(t.Context(), lockTTL) // a victim that has survived would now meet its successor
			})
		}
		for _, sig := range []os.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
			c.strike(func(holder *os.Process) {
				_ = holder.Signal(sig) // on a busy machine, it may have lost the lock and exited
				defer holder.Signal(syscall.SIGCONT)
				c.awaitProgress()
			})
		}
	}
	stop()
	t.Logf("%d faults and %d holders: %d finished, %d lost the lock and %d were killed; %d calls ran nothing",
		6**lockRounds, c.checkJournal(), c.finished.Load(), c.lost.Load(), c.killed.Load(), c.notRun.Load())
	if c.lost.Load() == 0 {
		t.Error("no fault cost a holder its lock")
	}
}

func (c *contenders) path(name string) string { return filepath.Join(c.dir, name) }

func (c *contenders) start() (stop func()) {
	var stopping atomic.Bool
	var all sync.WaitGroup
	for i := range c.running {
		all.Go(func() {
			for !stopping.Load() {
				c.runOnce(i)
			}
		})
	}
	return func() { stopping.Store(true); all.Wait() }
}

func (c *contenders) runOnce(i int) {
	cmd := c.With("PATH="+os.Getenv("PATH")).Begin("lock", "job", "--ttl", lockTTL.String(), "--wait", "30s",
		"--", "sh", "-c", lockedScript, "sh", c.dir, strconv.Itoa(i))
	c.running[i].Store(cmd.Cmd.Process)
	switch r := cmd.Wait(); {
	case r.Code == 0 && r.Stdout == "finished\n":
		c.finished.Add(1)
	case r.Code != 0 && strings.Contains(r.Stderr, "the command was not run"):
		c.notRun.Add(1)
	case r.Code == 16:
		c.lost.Add(1)
	case r.Code == -1:
		c.killed.Add(1)
	default:
		c.T.Errorf("unexpected result: %v", r)
	}
}

// strike injects a fault while a command is running, and passes it that command's kvctl.
func (c *contenders) strike(fault func(holder *os.Process)) {
	c.awaitProgress()
	harness.Check(c.T, os.WriteFile(c.path("wanted"), nil, 0o600))
	defer os.Remove(c.path("wanted"))
	defer os.Remove(c.path("victim"))
	var victim int
	harness.Eventually(c.T, "a command to strike", upTimeout, func() bool {
		text, _ := os.ReadFile(c.path("victim"))
		_, err := fmt.Sscan(string(text), &victim)
		return err == nil
	})
	fault(c.running[victim].Load())
}

func (c *contenders) awaitProgress() {
	want := c.finished.Load() + 10
	harness.Eventually(c.T, "ten more commands", upTimeout, func() bool { return c.finished.Load() >= want })
}

// checkJournal wants rising tokens, and no line from a holder after the next one has started.
func (c *contenders) checkJournal() (holders int) {
	journal, err := os.ReadFile(c.path("journal"))
	harness.Check(c.T, err)
	var current uint64
	for line := range strings.Lines(string(journal)) {
		var event string
		var token uint64
		_, err := fmt.Sscan(line, &event, &token)
		harness.Check(c.T, err)
		switch {
		case event == "start" && token > current:
			current = token
			holders++
		case event == "start":
			c.T.Fatalf("token %d follows token %d", token, current)
		case token != current:
			c.T.Fatalf("the command with token %d was still working after that with token %d had started", token, current)
		}
	}
	return holders
}
