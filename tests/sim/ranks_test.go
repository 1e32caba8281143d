package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// The board has a fixed member at every whole score. Each player moves its own members within its own band
// of scores, so a rank follows from a score, whatever the others do and whichever writes are in doubt.
const (
	boardKey     = "board"
	bandScores   = 10_000
	boardPlayers = 5
	crowdMembers = 150 // more than a segment of the index holds
	boardMembers = boardPlayers * (bandScores + 1 + crowdMembers)
)

// A sorted set from cluster version 4 gets its rank index while it is in use, its shard splits, and its
// leader loses power. Every rank is right, in reads, transactions and scripts.
func TestCO7_RanksThroughAnUpgrade(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		b := &board{scenario: &scenario{t: t}, random: rand.New(rand.NewPCG(seed, 0))}
		b.cluster = nodetest.Start(t, nodetest.Options{
			Seed: seed, Latency: 2 * time.Millisecond,
			Tune:      func(_ int, o *raftstore.Options) { o.Hooks.Rules4 = !b.upgraded },
			Configure: func(_ int, c *config.Config) { openPorts(c) },
		})
		b.fill()
		b.upgrade()

		var players sync.WaitGroup
		defer players.Wait()
		defer b.over.Store(true)
		for player := range boardPlayers {
			players.Go(func() { b.play(player, rand.New(rand.NewPCG(seed, uint64(1+player)))) })
		}
		b.interruptBuild()
		b.await("the index is built", 50*time.Millisecond, func() bool {
			head, found := b.head(b.leader())
			return found && !head.NeedsIndex()
		})
		for player := range b.checked {
			enough := b.checked[player].Load() + 5
			b.await("each player gets ranks", 50*time.Millisecond, func() bool { return b.checked[player].Load() >= enough })
		}
		b.over.Store(true)
		players.Wait()
		b.await("the replicas have the same head", 50*time.Millisecond, b.headsAgree)
	})
}

type board struct {
	*scenario
	random   *rand.Rand
	upgraded bool
	over     atomic.Bool
	checked  [boardPlayers]atomic.Int64
}

func (b *board) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// await gives up before the first audit, which would build the index without any command asking for it.
func (b *board) await(what string, every time.Duration, holds func() bool) {
	b.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(every) {
		if b.t.Failed() || time.Since(began) > 40*time.Second {
			b.t.Fatalf("still waiting until %s", what)
		}
	}
}

func (b *board) connect(node int) *respclient.Client {
	return respclient.New(b.cluster.Dial, b.portNetwork().Addresses(workload.Redis)[node])
}

func words(format string, args ...any) []string { return strings.Fields(fmt.Sprintf(format, args...)) }

// moveCrowd puts the crowd of a player just above a fixed member.
func moveCrowd(player, score int) []string {
	add := []string{"ZADD", boardKey}
	for i := range crowdMembers {
		add = append(add, words("%d.5 crowd%d:%d", score, player, i)...)
	}
	return add
}

// fill puts each player into the lower half of its band, and its crowd into the upper half.
func (b *board) fill() {
	redis := b.connect(0)
	defer redis.Close()
	for player := range boardPlayers {
		low := player * bandScores
		add := append(moveCrowd(player, low+bandScores/2), words("%d.5 player%d", low, player)...)
		for score := low; score < low+bandScores; score++ {
			add = append(add, strconv.Itoa(score), strconv.Itoa(score))
		}
		if reply, err := redis.Do(b.t.Context(), add...); err != nil || reply.Int != boardMembers/boardPlayers {
			b.t.Fatalf("ZADD: %v, %v", reply, err)
		}
	}
}

func (b *board) upgrade() {
	b.upgraded = true
	for _, server := range b.cluster.Servers {
		b.must(server.Stop())
		b.must(server.Start())
	}
	b.must(b.cluster.AwaitLeaders(b.t.Context()))
}

func (b *board) shard() shardmap.Record {
	record, _ := b.cluster.Running()[0].Node().Map().Lookup(shardmap.SlotOf([]byte(boardKey)))
	return record
}

func (b *board) leader() *nodetest.Server { return b.cluster.Leader(b.shard().Shard) }

// head returns the head that a server has applied. The server may be nil.
func (b *board) head(server *nodetest.Server) (head collection.Head, found bool) {
	if server == nil {
		return head, false
	}
	g, found := server.Node().Store().Group(b.shard().Shard)
	if !found {
		return head, false
	}
	done := make(chan error, 1)
	g.Get(&replica.Read{
		ReadSpec: replica.ReadSpec{Level: replica.Any}, Keys: [][]byte{[]byte(boardKey)}, Deadline: time.Now().Add(time.Second),
		Done: func(values []replica.Value, _ uint64, err error) {
			if err == nil {
				head, err = collection.DecodeHead(values[0].Data)
			}
			done <- err
		},
	})
	err := <-done
	return head, err == nil
}

func (b *board) headsAgree() bool {
	want, _ := b.head(b.cluster.Servers[0])
	for _, server := range b.cluster.Servers {
		if head, _ := b.head(server); head != want {
			return false
		}
	}
	return want.Count == boardMembers
}

// interruptBuild strikes when a part of the index exists, which shows in the size of the head.
func (b *board) interruptBuild() {
	old, _ := b.head(b.cluster.Servers[0])
	var leader *nodetest.Server
	b.await("the index is partly built", 2*time.Millisecond, func() bool {
		leader = b.leader()
		head, _ := b.head(leader)
		return head.NeedsIndex() && len(head.Encode()) > len(old.Encode())+10
	})
	record, slot := b.shard(), shardmap.SlotOf([]byte(boardKey))
	split := func() {
		_ = b.cluster.AskController(b.t.Context(), func(admin adminv1.AdminClient) error { // the map shows the outcome
			_, err := admin.SplitShard(b.t.Context(), &adminv1.SplitShardRequest{Shard: uint64(record.Shard), At: uint32(slot), ArcEpoch: record.ArcEpoch})
			return err
		})
	}
	var splitting sync.WaitGroup
	splitting.Go(split)
	time.Sleep(between(b.random, 0, 20*time.Millisecond))
	leader.Crash(50, b.random)
	time.Sleep(between(b.random, 0, 3*time.Second))
	b.must(leader.Start())
	splitting.Wait()
	b.await("the shard has split", time.Second, func() bool {
		split()
		return b.shard().Arc.From == slot
	})
}

// rankCommands returns commands whose last reply begins with the score and the reverse rank of a player.
// Each player has its own way to ask.
func rankCommands(player int) [][]string {
	const script = "return {redis.call(unpack(ARGV)), redis.call('ZREVRANK', KEYS[1], ARGV[#ARGV])}"
	multi, exec, eval := words("MULTI"), words("EXEC"), []string{"EVAL", script, "1", boardKey}
	score, raise := words("ZSCORE %s player%d", boardKey, player), words("ZINCRBY %s 1 player%d", boardKey, player)
	rank := words("ZREVRANK %s player%d", boardKey, player)
	return [boardPlayers][][]string{
		{multi, raise, rank, exec},
		{multi, raise, rank, words("RPUSH {foo}log x"), words("RPUSH {bar}log x"), exec}, // on several shards
		{append(eval, raise...)},
		{append(eval, score...)},
		{multi, score, rank, exec},
	}[player]
}

func (b *board) play(player int, random *rand.Rand) {
	redis := b.connect(random.IntN(len(b.cluster.Servers)))
	defer redis.Close()
	send := func(commands ...[]string) (last respclient.Reply, answered bool) {
		ctx, cancel := context.WithTimeout(b.t.Context(), 20*time.Second)
		defer cancel()
		replies, err := redis.Pipeline(ctx, commands...)
		if err != nil {
			return last, false
		}
		last = replies[len(replies)-1]
		if code := last.Code(); code != "" && code != "TRYAGAIN" && code != "OUTCOMEUNKNOWN" {
			b.t.Errorf("player %d: %v", player, last)
		}
		return last, last.Code() == ""
	}
	low, others := player*bandScores, player*(1+crowdMembers)
	for ; !b.over.Load(); time.Sleep(between(random, 0, 100*time.Millisecond)) {
		move := words("%d.5 player%d", low+random.IntN(bandScores/4), player)
		send(append(moveCrowd(player, low+bandScores/2+random.IntN(bandScores/4)), move...))
		if reply, answered := send(rankCommands(player)...); answered {
			score, _ := strconv.ParseFloat(reply.Items[0].Text, 64)
			if want := boardMembers - 1 - (int(score) + 1 + others); reply.Items[1].Int != int64(want) {
				b.t.Errorf("player %d has %v, want the rank %d", player, reply, want)
			}
			b.checked[player].Add(1)
		}
		fixed := low + bandScores - 1 - random.IntN(bandScores/4)
		reply, answered := send(words("ZRANGE %s %d %[2]d", boardKey, fixed+others+1+crowdMembers))
		if answered && (len(reply.Items) != 1 || reply.Items[0].Text != strconv.Itoa(fixed)) {
			b.t.Errorf("the rank of member %d has %v", fixed, reply)
		}
	}
}
