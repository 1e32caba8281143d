package state

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// The scripts check their own coverage. Running them between releases finds a collection command that
// the next recording would miss.
func TestTheScriptedLogsAreComplete(t *testing.T) { scriptedLogs(t) }

// scriptedLogs returns logs of the sequences that random logs are unlikely to contain.
func scriptedLogs(t *testing.T) string {
	var out strings.Builder
	for _, play := range []func(*scriptedShard){playCommands, playInternalCommands, playLargeReplies, playGarbage, playLimits} {
		s := newScriptedShard(t, lowerShard)
		play(s)
		out.WriteString(s.lines.String())
	}
	for _, play := range []func(home, other *scriptedShard){playOrderedCommit, playParallelCommit, playDelegatedCommit, playContention} {
		home, other := newScriptedShard(t, lowerShard), newScriptedShard(t, upperShard)
		play(home, other)
		out.WriteString(home.lines.String() + other.lines.String())
	}
	return out.String() + scriptedLogs5(t) + scriptedLogs6(t) + scriptedLogs7(t) + scriptedLogs9(t)
}

// A scriptedShard records one entry for each call.
type scriptedShard struct {
	*recorder
	now, requests uint64
	rules         Rules
}

const scriptedRequestLife = 1e6 // µs

func newScriptedShard(t *testing.T, shard shardmap.ShardID) *scriptedShard {
	return &scriptedShard{recorder: newRecorder(t, shard), now: 1e6}
}

// want records an entry and returns its last result, which must have the verdict.
func (s *scriptedShard) want(verdict Verdict, ops ...Op) Result {
	s.t.Helper()
	s.now += 100
	index, term := s.m.Applied()
	entry := Entry{Term: term, ShardTime: s.now, Rules: s.rules, Ops: ops}
	last := s.record(&logEntry{index: index + 1, term: term, data: entry.AppendTo(nil)})[len(ops)-1]
	if last.Verdict != verdict {
		s.t.Fatalf("entry %d: got %q, want %q", index+1, last.Verdict, verdict)
	}
	return last
}

func (s *scriptedShard) numbered(op Op) Op {
	s.requests++
	op.Request = RequestID{Client: ClientID{1}, Owner: OwnerOf("user"), Number: s.requests, NotAfter: s.now + scriptedRequestLife}
	return op
}

// wantRepeated records a retry, which must get its whole stored answer.
func (s *scriptedShard) wantRepeated(op Op) {
	s.t.Helper()
	if res := s.want(Applied, op); !res.Repeated || res.Detail.Dropped {
		s.t.Fatalf("the retry was repeated: %t; its answer was dropped: %t", res.Repeated, res.Detail.Dropped)
	}
}

func commandOn(key, line string) Op {
	words := bytes.Fields([]byte(line))
	cmd := collection.NewCommand(string(words[0]), words[1:]...)
	cmd.Seed = uint64(len(line))
	return Op{Kind: OpCollection, Key: []byte(key), Value: cmd.Encode()}
}

func txnOn(leaves ...Op) Op { return Op{Kind: OpTxn, Key: leaves[0].Key, Txn: &Txn{Then: leaves}} }

// commandScripts has the commands for one key in each string.
var commandScripts = []string{
	`hset a 1 b 2 c x; hmset d 4 a 5; hsetnx e 6; hincrby a -7; hincrbyfloat b 0.25; hdel d z; hget a; hmget a z;
	hexists a; hstrlen b; hlen; hgetall; hkeys; hvals; hrandfield; hrandfield -6 withvalues; hscan 0 count 2; hdel a b c e`,

	`rpush a b c d a b c d; lpush x y; lpushx w; rpushx z; lset -2 e; linsert before c f; linsert after x g; lpop; rpop 2;
	lrem -1 a; lrem 0 b; ltrim 1 -2; llen; lindex 2; lrange 0 -1; lpos c rank -1 count 0; rpop; lpop 100`,

	`sadd a b c d e f g; srem b z; spop; spop 2; sismember a; smismember a b c; scard; smembers; srandmember 2;
	srandmember -5; sscan 0; spop 100`,

	`zadd 1 a 2 b 3 c 4 d 5 e 6 f 7 g -inf h inf i; zadd gt ch 9 a 0 b; zadd nx 1 j; zadd xx incr 1 j; zincrby 0.5 b;
	zcard; zscore b; zmscore a z; zrank c; zrevrank c; zcount (2 5; zrange 0 -1 withscores; zrange 5 1 byscore rev limit 1 2;
	zrevrange 0 2; zrangebyscore 2 (6; zrevrangebyscore inf 4 limit 0 2; zrandmember 3 withscores; zscan 0; zrem c z;
	zpopmin; zpopmax 2; zremrangebyrank 0 1; zremrangebyscore (4 6; zpopmin 100`,

	`zadd 0 a 0 b 0 c 0 d; zlexcount [b +; zrangebylex - (c; zrevrangebylex + [b limit 0 2; zremrangebylex (a [c`,

	`xadd 1-1 a 1; xadd 1-* a 2 b 3; xadd 2-0 a 4; xadd * a 5; xadd nomkstream * a 6; xadd maxlen 5 * a 7; xlen;
	xrange (1-2 + count 2; xrevrange + -; xdel 2-0 9-9; xtrim minid 3; xtrim maxlen 0`,

	`xgroup|create g $ mkstream; xadd 1 a 1; xadd 2 a 2; xadd 3 a 3; xgroup|setid g 1 entriesread 1; xgroup|createconsumer g a;
	xreadgroup g a ` + strings.Repeat("\xff", 16) + ` 1 noack; xclaim g a 0 1 2 3 force; xdel 2; xautoclaim g b 0 0 count 2; xack g 1; xpending g;
	xpending g - + 5; undelivered g 5; xsetid 9 entriesadded 7; xinfo|stream full; xinfo|groups; xinfo|consumers g;
	xgroup|delconsumer g a; xgroup|destroy g`,
}

// playCommands runs every collection command successfully, and also on an absent key and a string.
func playCommands(s *scriptedShard) {
	const key, absent, text = "{bar}collection", "{bar}absent", "{bar}string"
	s.want(Applied, put(text, "v", RequestID{}))
	played := make(map[*collection.Spec]bool)
	for _, script := range commandScripts {
		for line := range strings.SplitSeq(script, ";") {
			op := s.numbered(commandOn(key, line))
			spec, detail := collection.SpecOf(op.Value), s.want(Applied, op).Detail
			changed := len(s.m.changes) > 0
			reply, err := collection.DecodeReply(detail.Reply)
			if err != nil || reply.Kind == collection.KindError || changed != spec.Writes() {
				s.t.Fatalf("%s: reply %q, changed %t, error %v", line, reply.Text, changed, err)
			}
			played[spec] = true
			s.want(Applied, txnOn(commandOn(absent, line), Op{Kind: OpDelete, Key: []byte(absent)}))
			s.want(WrongType, commandOn(text, line))
		}
		s.want(Applied, txnOn(Op{Kind: OpDelete, Key: []byte(key)}))
	}
	for _, spec := range collection.Specs {
		if !played[spec] {
			s.t.Errorf("commandScripts lacks the command %s", spec.Name)
		}
	}
}

// playInternalCommands runs the commands that restores, exports and scripts use.
func playInternalCommands(s *scriptedShard) {
	on := func(cmd *collection.Command) Op {
		return Op{Kind: OpCollection, Key: []byte("bar"), Value: cmd.Encode()}
	}
	first := collection.Patch{Type: collection.Set, Replace: true, Incomplete: true, Elements: []collection.Element{{Name: []byte("a")}}}
	last := collection.Patch{Type: collection.Set, Elements: []collection.Element{{Name: []byte("b")}}}
	s.want(Applied, put("bar", "v", RequestID{}), on(first.Command()))
	s.want(WrongType, commandOn("bar", "scard"))
	s.want(Applied, on(last.Command()), on(collection.PageCommand(nil)), commandOn("bar", "records \x00 \xff 10"))
	s.want(Applied, on(collection.RequireType(collection.Set)))
	s.want(CondFailed, on(collection.RequireType(collection.List)))
	s.want(Applied, txnOn(Op{Kind: OpGet, Key: []byte("bar"), Condition: AnyType}))
}

// playLargeReplies stores replies that do not fit the request table, repeats them and reclaims them.
func playLargeReplies(s *scriptedShard) {
	large := strings.Repeat("j", maxDetail+1)
	s.want(Applied, commandOn("bar", "rpush "+strings.Repeat(large+" ", 5)+large[:maxDetail/2]),
		commandOn("{bar}set", "sadd "+large), commandOn("{bar}sorted", "zadd 1 "+large[:maxDetail/2]+" 2 "+large[:maxDetail/2+1]))
	var reclaims []Op
	for _, op := range []Op{
		commandOn("bar", "lpop"), commandOn("bar", "rpop"), commandOn("bar", "lpop 2"),
		txnOn(commandOn("bar", "lpop"), commandOn("bar", "lindex 0")), commandOn("bar", "lpop"),
		commandOn("{bar}set", "spop"), commandOn("{bar}sorted", "zpopmin 2"),
	} {
		op = s.numbered(op)
		s.want(Applied, op)
		for _, g := range s.m.Garbage() {
			reclaims = append(reclaims, g.Op())
		}
		s.want(Applied, reclaims...) // These are too early to have an effect.
		s.wantRepeated(op)
	}
	s.now += scriptedRequestLife
	s.want(Applied, reclaims...)
}

// playGarbage reclaims a large collection after a delete, an overwrite and its expiration.
func playGarbage(s *scriptedShard) {
	key := []byte("bar")
	for _, remove := range []func(){
		func() { s.want(Applied, Op{Kind: OpDelete, Key: key, Condition: IfPresent}) },
		func() { s.want(Applied, put("bar", "v", RequestID{}), Op{Kind: OpDelete, Key: key}) },
		func() {
			s.want(Applied, Op{Kind: OpExpire, Key: key, Expiry: ExpireAfter, TTL: 1})
			s.want(Applied, Op{Kind: OpSweep, Key: key, Deadline: s.now + 1})
		},
	} {
		created := s.want(Applied, commandOn("bar", "rpush"+strings.Repeat(" e", reclaimRecords+1)))
		g := Garbage{Key: key, ID: collection.NewID(created.Version, 0)}
		remove()
		s.want(Applied, g.Op())
		s.want(Applied, g.Op())
	}
}

// playLimits exceeds the budgets of a command and an entry, and the size of a small transaction.
func playLimits(s *scriptedShard) {
	s.want(Applied, commandOn("bar", "sadd "+strings.Repeat("m", 4<<10)))
	tooMuch := commandOn("bar", "srandmember -3000")
	s.want(OverBudget, s.numbered(tooMuch))
	s.want(Busy, slices.Repeat([]Op{tooMuch}, 6)...)
	large := s.numbered(txnOn(slices.Repeat([]Op{put("bar", "", RequestID{})}, txnsize.SmallParts+1)...))
	s.want(Applied, large)
	s.wantRepeated(large)
}

// The transactions of the scripts have one slot in each shard.
var homeSlot, otherSlot = shardmap.SlotOf([]byte("bar")), shardmap.SlotOf([]byte("foo"))

// votingStep returns a step that compares one key, and writes a string and a list in its slot.
func votingStep(tag string, step Step) Op {
	op := txnOn(put(tag, "v", RequestID{}), commandOn("{"+tag+"}list", "rpush a"))
	op.Txn.Compares = []Compare{{Kind: CompareAbsent, Key: []byte("{" + tag + "}compared")}}
	step.Room = MaxTxnRead
	op.Kind, op.Step = OpStep, &step
	return op
}

func plainStep(step Step) Op { return Op{Kind: OpStep, Step: &step} }

// wantWrite records a step that must write its shard's slot.
func (s *scriptedShard) wantWrite(op Op) {
	s.t.Helper()
	if slots := s.want(Applied, op).Detail.Step.Applied; slots != 1 {
		s.t.Fatalf("step %d wrote %d slots, want 1", op.Step.Kind, slots)
	}
}

func playOrderedCommit(home, other *scriptedShard) { playCommit(home, other, StepBegin, StepPrepare) }

func playParallelCommit(home, other *scriptedShard) {
	playCommit(home, other, StepTryBegin, StepTryPrepare)
}

func playCommit(home, other *scriptedShard, first, second StepKind) {
	begin := home.numbered(votingStep("bar", Step{Kind: first, Home: homeSlot, Parts: []Part{{Slot: otherSlot}}}))
	parts := []Part{
		{Slot: homeSlot, Version: home.want(Applied, begin).Version},
		{Slot: otherSlot, Version: other.want(Applied, votingStep("foo", Step{Kind: second, Home: homeSlot})).Version},
	}
	branch := Branch{Written: 2}
	commit := plainStep(Step{Kind: StepCommit, Home: homeSlot, Parts: parts, Branch: branch, Answer: Result{Verdict: Applied}})
	commit.Request = begin.Request
	home.wantWrite(commit)
	begin.Step.Kind = StepBegin // as in a coordinator's retry
	home.want(Committed, begin)
	other.wantWrite(plainStep(Step{Kind: StepResolve, Home: homeSlot, Parts: parts[1:], Branch: branch}))
	home.want(Applied, plainStep(Step{Kind: StepForget, Home: homeSlot}))
	home.wantRepeated(begin)
}

func playDelegatedCommit(home, other *scriptedShard) {
	delegate := home.numbered(votingStep("bar", Step{Kind: StepDelegate, Home: otherSlot}))
	voted := home.want(Applied, delegate)
	leaves := append(voted.Detail.Step.Vote.Then.Detail.Leaves, Leaf{}, Leaf{})
	decide := votingStep("foo", Step{
		Kind: StepDecide, Home: otherSlot, Parts: []Part{{Slot: homeSlot, Version: voted.Version}}, Branch: Branch{Written: 1},
		Answer: Result{Verdict: Applied, Detail: &Detail{Leaves: leaves}}, Places: []int{2, 3},
	})
	decide.Request = delegate.Request
	other.wantWrite(decide)
	other.want(Committed, decide)
	complete, err := DecodeStep(other.m.open.records[AttemptID{}].Completion)
	if err != nil {
		home.t.Fatal(err)
	}
	home.wantWrite(complete)
	home.wantRepeated(delegate)
	other.want(Applied, plainStep(Step{Kind: StepForget, Home: otherSlot}))
	other.want(Applied, plainStep(Step{Kind: StepFence, Home: otherSlot}))
	other.want(Aborted, decide)
}

// playContention meets the locks of a transaction, and then aborts it.
func playContention(home, other *scriptedShard) {
	ephemeral := ephemeralPut("{foo}compared", new(KeyOwner))
	registration := Registration{Key: string(ephemeral.Key), Version: other.want(Applied, ephemeral).Version}
	home.want(Applied, votingStep("bar", Step{Kind: StepBegin, Home: homeSlot, Parts: []Part{{Slot: otherSlot}}}))
	other.want(Applied, votingStep("foo", Step{Kind: StepPrepare, Home: homeSlot}))

	rival := votingStep("foo", Step{Kind: StepPrepare, Attempt: AttemptID{1}, Home: homeSlot})
	rival.Txn.Then = []Op{put("{foo}unrelated", "v", RequestID{})} // Only the compared key is common.
	other.want(Locked, rival)
	other.want(Locked, Op{Kind: OpTxn, Key: rival.Key, Txn: rival.Txn})
	other.want(Locked, commandOn("{foo}list", "lpop"))
	other.want(Locked, registration.Eviction())
	rival.Step.Kind = StepTryPrepare
	other.want(Aborted, rival)

	home.want(Applied, plainStep(Step{Kind: StepAbort, Home: homeSlot}))
	home.want(Applied, plainStep(Step{Kind: StepInquire, Home: homeSlot}))
	other.want(Applied, plainStep(Step{Kind: StepResolve, Home: homeSlot, Parts: []Part{{Slot: otherSlot}}}))
	other.want(Applied, registration.Eviction(), rival)
}
