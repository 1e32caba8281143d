package scale

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var maxResent = flag.String("scale.resent", "64MiB", "how much may be sent again after the receiver or the leader was killed")

const sentBytes, stagedBytes = "ringfort_snapshot_sent_bytes_total", "ringfort_snapshot_staged_bytes"

// One large shard moves under light writes, although its receiver, its leader and its sender are
// killed in turn. Only the loss of the sender may restart the transfer.
func TestInterruptedMove(t *testing.T) {
	needed(t, "scale-move")
	size, cfg := bytesOf(t, cmp.Or(*size, "4GiB")), today(t, 4, manual...)
	cfg.Shards = 1
	c := harness.New(t, directory(t), cfg)
	kv := c.Client()
	data := loadDataset(t, kv, size)
	await(t, "the cluster is healthy", workTimeout, c.Healthy)
	_, checkLoad := startLight(t, kv)

	m := startMove(c, float64(size)/8)
	m.stretch("the start", func() {})
	m.stretch("no interruption", func() {}) // It shows the error of the measurement.
	for _, kill := range []struct {
		role string
		node func() string
	}{{"receiver", func() string { return m.to }}, {"leader", m.leaderThatDoesNotSend}} {
		if resent := m.stretch("the loss of the "+kill.role, func() { m.crash(kill.node()) }); resent > float64(bytesOf(t, *maxResent)) {
			t.Errorf("the loss of the %s may cost only %s", kill.role, *maxResent)
		}
	}
	m.stretch("the loss of the sender", func() { m.crash(m.sender) })
	harness.Eventually(t, "the move ends", workTimeout, m.ended)

	if names, _ := holders(c.DataShards()[0]); len(names) != 3 || !slices.Contains(names, m.to) || slices.Contains(names, m.from) {
		t.Errorf("the shard is on %v after its move from %s to %s", names, m.from, m.to)
	}
	await(t, "the cluster is healthy", workTimeout, c.Healthy)
	checkLoad()
	data.check(t, kv)
	verify(c)
}

// move follows the transfer of the only data shard, in stretches of equal progress.
type move struct {
	*harness.Cluster
	shard, from, to string
	stride          float64             // bytes per stretch
	result          chan harness.Result // of the command

	sender string             // the node that sent the most in the last stretch
	sent   map[string]float64 // each node's counter at the end of that stretch
	staged float64            // what the receiver held then
}

func startMove(c *harness.Cluster, stride float64) *move {
	shard := c.DataShards()[0]
	from, to := holders(shard)
	m := &move{Cluster: c, shard: fmt.Sprint(shard.ID), from: from[0], to: to, stride: stride, sent: map[string]float64{}}
	m.newlySent()
	m.command()
	return m
}

func (m *move) command() {
	var waiting sync.WaitGroup
	command, result := m.Begin("shard", "move", m.shard, "--from", m.from, "--to", m.to), make(chan harness.Result, 1)
	waiting.Go(func() { result <- command.Wait() })
	m.T.Cleanup(waiting.Wait)
	m.result = result
}

// ended reports whether the move is complete. As the manual says, it repeats a command that was
// interrupted, which happens when a killed node also led the system shard.
func (m *move) ended() bool {
	const exitUnavailable = 5
	select {
	case r := <-m.result:
		if r.Code == 0 {
			return true
		}
		if m.T.Log(r); r.Code != exitUnavailable {
			m.T.FailNow()
		}
		m.command()
	default:
	}
	return false
}

// stretch interrupts the transfer, waits until the receiver holds a stride more than before, and
// returns how much was sent beyond that progress.
func (m *move) stretch(what string, interrupt func()) (resent float64) {
	await := func(goal string, is func() bool) {
		harness.Eventually(m.T, goal, workTimeout, func() bool {
			if m.ended() {
				m.T.Fatalf("the move ended before %s was measured; lower -scale.rate", what)
			}
			return is()
		})
	}
	if m.sender != "" { // The receiver may just have completed a file, which would be the easiest moment.
		await("the sender goes on", func() bool { return metric(m.Cluster, m.sender, sentBytes) >= m.sent[m.sender]+m.stride/3 })
	}
	interrupt()
	before := m.staged
	await("the receiver progresses after "+what, func() bool {
		m.staged = metric(m.Cluster, m.to, stagedBytes)
		return m.staged >= before+m.stride
	})
	resent = m.newlySent() - (m.staged - before)
	m.T.Logf("after %s, %s holds %s; %s sends, and %.1f MiB were sent again", what, m.to, humanize.IBytes(uint64(m.staged)), m.sender, resent/(1<<20))
	return resent
}

// newlySent returns what all nodes have sent since the last call, and notes who sent the most.
func (m *move) newlySent() (sum float64) {
	names, err := m.Names()
	harness.Check(m.T, err)
	most := 0.0
	for _, name := range names {
		total := metric(m.Cluster, name, sentBytes)
		sent := total - m.sent[name]
		if m.sent[name], sum = total, sum+sent; sent > most {
			m.sender, most = name, sent
		}
	}
	return sum
}

// leaderThatDoesNotSend returns the leader, after taking the leadership from the sender if necessary.
func (m *move) leaderThatDoesNotSend() (leader string) {
	harness.Eventually(m.T, "a replica other than the sender leads", time.Minute, func() bool {
		if leader = m.DataShards()[0].Leader.Name; leader == m.sender {
			m.Kvctl("cluster", "move-leader", m.shard)
		}
		return leader != "" && leader != m.sender
	})
	return leader
}

// crash kills a node with SIGKILL and starts it again. What it had sent is carried over, because its
// counter starts again.
func (m *move) crash(name string) {
	m.sent[name] -= metric(m.Cluster, name, sentBytes)
	harness.Check(m.T, m.Kill(m.T.Context(), name))
	m.T.Logf("killed %s", name)
	harness.Pause(m.T.Context(), downFor)
	harness.Check(m.T, m.Restart(m.T.Context(), local.Config{}, name))
}

// downFor is long enough for the others to elect a leader.
const downFor = 3 * time.Second
