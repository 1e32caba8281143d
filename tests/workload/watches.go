package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
)

// watches writes keys and watches them: two watches of one client run through, one of
// them with several ranges and a filter. The others are left again and again and taken up
// from their token by other clients.
//
// The parts of a watch are arcs, and a message may be about a part of a shard's. So
// what its history calls a shard is a group of keys in one slot: a message is about all
// of it or none, and versions rise in it as they do in the shard.
type watches struct {
	workers  int
	watchers sync.WaitGroup
	cancel   context.CancelFunc
	numbers  atomic.Int64
	own      *World // the workload's, which knows groups for shards
	mu       sync.Mutex
	told     chan struct{}             // closed and made again when a marker was shown
	left     map[int]map[string]string // markers that a watcher has not been told of
}

const (
	watchPrefix = "watched/"
	watchKeys   = 24
	watchGroups = 4
	watchers    = 4
	// narrowWatcher gets only the puts of some keys in each group, which include the markers.
	narrowWatcher = 3
)

func watchKey(n int) string { return fmt.Sprintf("%s{%d}/%d", watchPrefix, n%watchGroups, n) }

// groupOf is the group of a key, counted from 1; 0 for none.
func groupOf(key string) shardmap.ShardID {
	group := 0
	if _, err := fmt.Sscanf(strings.TrimPrefix(key, watchPrefix), "{%d}", &group); err != nil {
		return 0
	}
	return shardmap.ShardID(group + 1)
}

// world is the workload's own.
func (v *watches) world(w *World) *World {
	if v.own == nil {
		v.own = &World{
			Clients: w.Clients, Cached: w.Cached, Now: w.Now, Record: w.Record, ShardOf: groupOf,
			Seed: w.Seed, Timeout: w.Timeout, Think: w.Think,
		}
	}
	return v.own
}

// Work implements Workload.
func (v *watches) Work(w *World, stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	v.cancel, w = cancel, v.world(w)
	for i := range watchers {
		k := w.newWorker(nil)
		k.client = w.Clients[i%narrowWatcher%len(w.Clients)]
		v.watchers.Go(func() { v.follow(ctx, k, i) })
	}
	w.work(v.workers, stop, v.write)
}

func (v *watches) write(k *worker) {
	n := k.rng.IntN(watchKeys)
	switch k.rng.IntN(6) {
	case 0:
		k.del(watchKey(n))
	case 1: // two keys of one slot at once
		op := history.Op{Kind: history.Txn, Key: watchKey(n)}
		ops := make([]client.Op, 2)
		for i := range ops {
			key := watchKey((n + i*watchGroups) % watchKeys)
			op.Leaves = append(op.Leaves, history.Leaf{Kind: history.Put, Key: key, Value: k.Value()})
			ops[i] = client.OpPut(key, []byte(op.Leaves[i].Value))
		}
		k.do(op, func(ctx context.Context, op *history.Op) error {
			r, err := k.client.Batch(ctx, ops...)
			op.Version = r.Version
			return err
		})
	default:
		k.put(watchKey(n), history.Always, 0)
	}
}

// follow is one watcher: watches that follow each other without a gap.
func (v *watches) follow(ctx context.Context, k *worker, which int) {
	var token client.Token
	before, leaves := 0, which != 0 && which != narrowWatcher
	for ctx.Err() == nil {
		life, end := ctx, context.CancelFunc(func() {})
		if leaves {
			life, end = context.WithTimeout(ctx, 200*time.Millisecond+time.Duration(k.rng.Int64N(int64(3*time.Second))))
		}
		if next, number := v.watch(life, k, which, token, before); number != 0 {
			token, before = next, number
		}
		end()
		if leaves {
			_ = clock.Sleep(ctx, time.Duration(k.rng.Int64N(int64(maxAbsence))))
		}
		k.client = k.Clients[k.rng.IntN(len(k.Clients))]
	}
}

// maxAbsence is how long a watch stays away at most, so that there is something to
// catch up on when it is taken up again.
const maxAbsence = time.Second

// watch is one of them, from the token on, or from now on if there is none. It
// returns where another one goes on, and its number, which is 0 if it was never set
// up.
func (v *watches) watch(ctx context.Context, k *worker, which int, token client.Token, before int) (client.Token, int) {
	op := history.Op{Client: k.id, Kind: history.Watch, Watch: int(v.numbers.Add(1)), Resumes: before, From: watchPrefix, To: after(watchPrefix),
		Call: k.Now(), Outcome: history.Done}
	opts := []client.WatchOption{client.WithProgress(), client.WithResync(), client.FromNow()}
	keys := []client.Keys{client.Range(op.From, op.To)}
	if which == narrowWatcher {
		keys, op.Only, opts = nil, []history.EventType{history.EventPut}, append(opts, client.OnlyEvents(client.EventPut))
		for group := range watchGroups {
			from := fmt.Sprintf("%s{%d}/", watchPrefix, group)
			keys, op.Ranges = append(keys, client.Range(from, from+"4")), append(op.Ranges, [2]string{from, from + "4"})
		}
	}
	isUp := !token.IsZero()
	if isUp {
		opts[2] = client.From(token)
		op.Return = op.Call
		k.Record(op)
	}
	if which == 1 {
		opts = append(opts, client.FromFollower())
	}
	resets := make(map[shardmap.ShardID][]history.Item)
	var early []history.Op // what parts tell before all of them are set up
	for ch, err := range k.client.WatchMany(ctx, keys, opts...) {
		if err != nil {
			if errors.Is(err, client.ErrCompacted) { // WithResync says that it does not come
				k.Record(history.Op{Client: k.id, Kind: history.Progress, Watch: op.Watch, Call: k.Now(), Return: k.Now(),
					Outcome: history.NotApplied, Error: err.Error()})
			}
			break
		}
		token = ch.Token
		told := messages(k, op.Watch, ch, resets)
		switch {
		case isUp:
			v.note(k, which, told)
		case ch.Kind == client.Progress: // from here on nothing may be missing
			isUp = true
			op.Return = k.Now()
			k.Record(op)
			v.note(k, which, append(early, told...))
		default:
			early = append(early, told...)
		}
	}
	if !isUp {
		return client.Token{}, 0
	}
	return token, op.Watch
}

// note writes messages down.
func (v *watches) note(k *worker, which int, told []history.Op) {
	for _, one := range told {
		k.Record(one)
		v.noteMarkers(which, one)
	}
}

// messages are what the watch told, one for each group that it is about. A reset is one
// when its last part has come; until then its items are in resets.
func messages(k *worker, number int, ch client.Changes, resets map[shardmap.ShardID][]history.Item) (told []history.Op) {
	op := history.Op{Client: k.id, Watch: number, Version: ch.Version, Call: k.Now(), Outcome: history.Done}
	op.Return = op.Call
	switch {
	case ch.Kind == client.ChangeSet:
		op.Kind, op.Shard = history.Changes, k.ShardOf(ch.Events[0].Key)
		for _, ev := range ch.Events {
			op.Events = append(op.Events, history.Event{Type: eventTypes[ev.Type], Key: ev.Key, Value: string(ev.Value)})
		}
		return []history.Op{op}
	case ch.Kind == client.Progress && ch.Version == 0:
		return nil // the token is good everywhere: nothing to check
	}
	for n := range watchGroups {
		key := watchKey(n)
		if !ch.Covers(key) {
			continue
		}
		one := op
		one.Kind, one.Shard = history.Progress, k.ShardOf(key)
		if ch.Kind == client.Reset {
			one.Kind = history.Reset
			if one.Items = parts(k, ch, one.Shard, resets); !ch.Last {
				continue
			}
		}
		told = append(told, one)
	}
	return told
}

// parts are the items of a group that a reset has shown so far.
func parts(k *worker, ch client.Changes, group shardmap.ShardID, resets map[shardmap.ShardID][]history.Item) []history.Item {
	if ch.First {
		resets[group] = nil
	}
	for _, it := range ch.Items {
		if k.ShardOf(it.Key) == group {
			resets[group] = append(resets[group], history.Item{Shard: group, Key: it.Key, Value: string(it.Value), Version: it.Version})
		}
	}
	return resets[group]
}

var eventTypes = map[client.EventType]history.EventType{
	client.EventPut: history.EventPut, client.EventDelete: history.EventDelete,
	client.EventExpire: history.EventExpire, client.EventDeadline: history.EventDeadline,
}

// noteMarkers notes what a watcher has been told of the markers.
func (v *watches) noteMarkers(which int, op history.Op) {
	v.mu.Lock()
	defer v.mu.Unlock()
	shown := func(key, value string) {
		if left := v.left[which]; left != nil && left[key] == value {
			delete(left, key)
			close(v.told)
			v.told = make(chan struct{})
		}
	}
	for _, ev := range op.Events {
		shown(ev.Key, ev.Value)
	}
	for _, it := range op.Items {
		shown(it.Key, it.Value)
	}
}

// Settle implements Workload: it writes a marker to every group of keys and waits
// until each watcher has been told of all of them, and so of everything before.
func (v *watches) Settle(ctx context.Context, w *World) error {
	if v.cancel == nil {
		return nil
	}
	defer v.watchers.Wait()
	defer v.cancel()
	w = v.world(w)
	k := w.newWorker(nil)
	v.mu.Lock()
	v.told, v.left = make(chan struct{}), make(map[int]map[string]string)
	markers := make(map[string]string)
	for i := range watchers {
		v.left[i] = make(map[string]string)
	}
	for n := range watchGroups {
		key, value := watchKey(n), w.Value()
		markers[key] = value
		for i := range watchers {
			v.left[i][key] = value
		}
	}
	v.mu.Unlock()
	for key, value := range markers {
		if err := unless(k.doIn(ctx, history.Op{Kind: history.Put, Key: key, Value: value}, k.putWith())); err != nil {
			return fmt.Errorf("after the faults, %s: %w", key, err)
		}
	}
	for {
		v.mu.Lock()
		told, missing := v.told, 0
		for _, left := range v.left {
			missing += len(left)
		}
		v.mu.Unlock()
		if missing == 0 {
			return nil
		}
		select {
		case <-told:
		case <-ctx.Done():
			return fmt.Errorf("watches have not been told of %d writes after the faults", missing)
		}
	}
}
