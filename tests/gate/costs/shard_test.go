package costs

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

var commands = func() map[string]*command.Command {
	byName := make(map[string]*command.Command)
	for _, c := range slices.Concat(command.All, command.Collections()) {
		byName[c.Name] = c
	}
	for _, c := range command.BlockingCommands {
		byName[c.Name] = &c.Command
	}
	return byName
}()

// nameOf returns the command or subcommand with which a line begins.
func nameOf(line string) string {
	words := strings.Fields(line)
	if len(words) > 1 && commands[words[0]+"|"+words[1]] != nil {
		return words[0] + "|" + words[1]
	}
	return words[0]
}

// shard runs commands on keys of one slot.
type shard struct {
	t        *testing.T
	db       *statedb.DB
	machine  *state.Machine
	env      *command.Env
	accesses int  // lookups, writes and starts of walks
	dryRun   bool // writes are applied, but not committed
}

func now() time.Time { return time.Unix(1e9, 0) }

func newShard(t *testing.T) *shard {
	s := &shard{t: t, env: &command.Env{
		Now: now, ShardTime: now, Random: rand.NewPCG(1, 1).Uint64,
		MaxValueBytes: func() int { return 1 << 20 },
	}}
	var err error
	s.db, err = statedb.Open(statedb.Options{
		FS: vfs.NewMem(), Dir: "state", MemTableBytes: 256 << 20, // so that no flush drops a tombstone
		Logger: slog.New(slog.DiscardHandler), Events: new(dbevents.Counter),
		Fatal: func(err error) { t.Error(err) }, Flushed: func() {}, Damaged: func(pebble.DataCorruptionInfo) {},
	})
	s.check(err)
	t.Cleanup(func() { s.check(s.db.Close()) })
	batch := s.db.NewBatch()
	defer batch.Close()
	record := shardmap.Record{
		Shard: 2, Arc: shardmap.Arc{To: shardmap.Slots}, ArcEpoch: 1, MemberEpoch: 1,
		Replicas: []shardmap.Replica{{ID: 1, Node: shardmap.NodeID(strings.Repeat("a", 40)), Role: shardmap.Voter}},
	}
	s.check(state.Create(batch, record, 1, 1, []byte("configuration")))
	s.check(batch.Commit())
	s.machine, _, err = state.Load(statedb.Read(s.db), 0)
	s.check(err)
	return s
}

func (s *shard) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// cost returns the records that some work visits.
func (s *shard) cost(work func()) int {
	accesses, points := s.accesses, s.db.PointsPassed()
	work()
	return s.accesses - accesses + int(s.db.PointsPassed()-points)
}

// run runs a command that must succeed. Keys begin with @, which stands for a hash tag.
func (s *shard) run(format string, a ...any) {
	line := fmt.Sprintf(format, a...)
	cmd, args := commands[nameOf(line)], bytes.Fields([]byte(strings.ReplaceAll(line, "@", "{t}")))
	if cmd == nil || !cmd.Accepts(len(args)) {
		s.t.Fatalf("%.60s is not a valid command", line)
	}
	plan := cmd.Plan(s.env, args)
	if reply := s.execute(&plan, plan.Keys(cmd.Keys(args))); reply.IsError() {
		s.t.Fatalf("%.60s: %s", line, reply.Text)
	}
}

func (s *shard) execute(plan *command.Plan, keys [][]byte) protocol.Value {
	if plan.Apply == nil {
		return plan.Finish(s.do(plan.Ops))
	}
	keys = command.Distinct(keys)
	var loaded []*kvv1.Answer
	for _, key := range keys {
		loaded = append(loaded, s.read(command.Load(key)))
	}
	view := command.NewView(s.env, keys, loaded, command.Source{Read: s.do})
	reply := view.Run(plan)
	if view.Aborted().IsError() {
		return view.Aborted()
	}
	if commit := view.Commit(); commit != nil && command.Conflict(s.write(commit)) {
		return protocol.Errorf("the commit conflicts")
	}
	return reply
}

func (s *shard) do(ops []*kvv1.Operation) (answers []*kvv1.Answer) {
	for _, op := range ops {
		if op.Kind == kvv1.OperationKind_OPERATION_KIND_GET {
			answers = append(answers, s.read(op))
		} else {
			answers = append(answers, s.write(op))
		}
	}
	return answers
}

func (s *shard) read(op *kvv1.Operation) *kvv1.Answer {
	view, err := s.db.NewPointReader()
	s.check(err)
	defer view.Close()
	records, slot := countedRecords{view, s}, shardmap.SlotOf(op.Key)
	raw, found, err := records.Get(state.DataKey(nil, slot, op.Key))
	s.check(err)
	var v state.Value
	if found {
		v, err = state.DecodeValue(raw)
		s.check(err)
	}
	a := &kvv1.Answer{Found: found, Version: v.Version, Value: v.Data}
	if kvop.IsCommand(op) {
		var verdict state.Verdict
		a.Value, verdict, err = state.Query(records, slot, op.Key, &v, op.Value, collection.NewestRules, 0, false, new(collection.Cost))
		if verdict != state.Applied {
			s.t.Fatalf("%.60q: %v, %v", op.Value, verdict, err)
		}
	} else if v.Collection {
		a.Collection = kvop.Describe(v.Data)
	}
	return a
}

func (s *shard) write(op *kvv1.Operation) *kvv1.Answer {
	batch := s.db.NewBatch()
	defer batch.Close()
	entry := state.Entry{
		ShardTime: uint64(now().UnixMicro()), Term: 1, Rules: state.NewestRules,
		Ops: []state.Op{kvop.Write(op, state.RequestID{})},
	}
	index, term := s.machine.Applied()
	_, results, err := s.machine.ApplyEntry(countedBatch{batch, s}, index+1, term, entry.AppendTo(nil))
	s.check(err)
	s.check(s.machine.Finish(batch))
	if !s.dryRun {
		s.check(batch.Commit())
	}
	a := new(kvv1.Answer)
	if !kvop.Answer(a, &results[0]) {
		s.t.Fatalf("%.200s: %v", op, results[0].Verdict)
	}
	return a
}

type countedRecords struct {
	state.Records
	s *shard
}

func (r countedRecords) Get(key []byte) ([]byte, bool, error) {
	r.s.accesses++
	return r.Records.Get(key)
}

func (r countedRecords) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	r.s.accesses++
	return r.Records.Walk(from, to, reverse, visit)
}

type countedBatch struct {
	*statedb.Batch
	s *shard
}

func (b countedBatch) Get(key []byte) ([]byte, bool, error) {
	return countedRecords{b.Batch, b.s}.Get(key)
}

func (b countedBatch) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return countedRecords{b.Batch, b.s}.Walk(from, to, reverse, visit)
}

func (b countedBatch) Set(key, value []byte) error {
	b.s.accesses++
	return b.Batch.Set(key, value)
}

func (b countedBatch) SetString(key, header, data []byte) error {
	return b.Set(key, slices.Concat(header, data))
}

func (b countedBatch) Delete(key []byte) error {
	b.s.accesses++
	return b.Batch.Delete(key)
}
