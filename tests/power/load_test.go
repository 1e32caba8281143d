package power

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	writers   = 64
	clients   = 4
	registers = 1024
	counters  = 32
	groups    = 24
	// timeout is how long a call may take.
	timeout = 5 * time.Second
	// rest is how long a writer waits after a call that failed.
	rest = 20 * time.Millisecond
)

// load is what many writers do, in phases: each from a start to a stop.
type load struct {
	t       *testing.T
	clients []*client.Client
	seed    uint64
	began   time.Time

	phase   uint64
	numbers [writers]int // of the last value of each
	done    context.CancelFunc
	wait    sync.WaitGroup
	effects [writers][]effect // of this phase

	acked [writers]atomic.Int64 // writes in this phase
	total [3]atomic.Int64       // writes of all phases, by outcome
}

func newLoad(t *testing.T, c *cluster, seed uint64) *load {
	t.Helper()
	l := &load{t: t, seed: seed, began: time.Now()}
	for range clients {
		cl, err := client.Open(t.Context(), "kv://"+c.Endpoints(), client.WithTimeout(timeout))
		if err != nil {
			t.Fatal(err)
		}
		l.clients = append(l.clients, cl)
	}
	t.Cleanup(func() {
		l.stop()
		for _, cl := range l.clients {
			cl.Close()
		}
	})
	return l
}

// start lets all writers write until stop.
func (l *load) start() {
	ctx, cancel := context.WithCancel(l.t.Context())
	l.done = cancel
	l.phase++
	for w := range writers {
		l.acked[w].Store(0)
		r := random(l.seed, l.phase<<16|uint64(w))
		l.wait.Go(func() {
			for ctx.Err() == nil {
				if !l.write(ctx, w, r) {
					select {
					case <-ctx.Done():
					case <-time.After(rest):
					}
				}
			}
		})
	}
}

// stop ends the phase: what is under way then is in doubt. It returns what was done.
func (l *load) stop() (effects []effect) {
	if l.done == nil {
		return nil
	}
	l.done()
	l.wait.Wait()
	l.done = nil
	for w := range writers {
		effects = append(effects, l.effects[w]...)
		l.effects[w] = nil
	}
	return effects
}

// least is how many writes of this phase each writer at least had acknowledged.
func (l *load) least() int64 {
	least := l.acked[0].Load()
	for w := range writers {
		least = min(least, l.acked[w].Load())
	}
	return least
}

// all is how many there were.
func (l *load) all() (n int64) {
	for w := range writers {
		n += l.acked[w].Load()
	}
	return n
}

// write does one, and notes what it led to. It reports whether it was acknowledged.
func (l *load) write(ctx context.Context, w int, r *rand.Rand) bool {
	cl := l.clients[w%clients]
	l.numbers[w]++
	name := fmt.Sprintf("%d.%d", w, l.numbers[w])
	var effects []effect
	var version uint64
	var sum int64
	var err error
	call := time.Since(l.began)
	switch n := r.IntN(20); {
	case n < 9:
		key := fmt.Sprintf("r/%d", r.IntN(registers))
		if n == 0 {
			key = "f/" + name // nobody writes it again
		}
		effects = []effect{{key: key, value: name, stored: valueOf(name, sizeOf(r))}}
		var res client.PutResult
		res, err = cl.Put(ctx, key, effects[0].stored)
		version = res.Version
	case n < 11:
		key := fmt.Sprintf("r/%d", r.IntN(registers))
		effects = []effect{{key: key, kind: remove}}
		var res client.DeleteResult
		res, err = cl.Delete(ctx, key)
		version = res.Version
	case n < 16:
		key := fmt.Sprintf("c/%d", r.IntN(counters))
		effects = []effect{{key: key, kind: add}}
		var res client.AddResult
		res, err = cl.Add(ctx, key, 1)
		version, sum = res.Version, res.Value
	default:
		tag := fmt.Sprintf("{g%d}/", r.IntN(groups))
		element := valueOf(name, sizeOf(r))
		effects = []effect{{key: tag + "n", kind: add}, {key: tag + "last", value: name, stored: []byte(name)}, {key: tag + "e/" + name, value: name, stored: element}}
		var res client.TxnResult
		res, err = cl.Batch(ctx, client.OpAdd(tag+"n", 1), client.OpPut(tag+"last", []byte(name)), client.OpPut(tag+"e/"+name, element))
		version = res.Version
		if err == nil && len(res.Results) > 0 {
			sum = res.Results[0].Number
		}
	}
	ret := time.Since(l.began)
	outcome := acknowledged
	if known := (*client.Error)(nil); errors.As(err, &known) && !known.InDoubt {
		outcome = refused
	} else if err != nil {
		outcome = inDoubt
	}
	for _, e := range effects {
		e.call, e.ret, e.outcome = call, ret, outcome
		if outcome == acknowledged {
			e.version = version
			if e.kind == add {
				e.sum = sum
			}
		}
		l.effects[w] = append(l.effects[w], e)
	}
	l.total[outcome].Add(1)
	if outcome == acknowledged {
		l.acked[w].Add(1)
	}
	return outcome == acknowledged
}

// sizeOf draws how long a value is: short ones most of the time.
func sizeOf(r *rand.Rand) int {
	switch r.IntN(100) {
	case 0:
		return 32 << 10
	case 1, 2, 3, 4:
		return 4 << 10
	default:
		return r.IntN(200)
	}
}

// valueOf is a value that shows what is missing.
func valueOf(name string, size int) []byte {
	return fmt.Appendf(nil, "%s#%d#%s", name, size, strings.Repeat("x", size))
}

// nameOf gives the name back if the value is whole, and all of it otherwise.
func nameOf(raw []byte) string {
	value := string(raw)
	name, rest, ok := strings.Cut(value, "#")
	length, padding, _ := strings.Cut(rest, "#")
	if size, err := strconv.Atoi(length); ok && (err != nil || string(valueOf(name, size)) != value || len(padding) != size) {
		return value
	}
	return name
}

// read is all that there is.
func (l *load) read() map[string]item {
	l.t.Helper()
	state := map[string]item{}
	for i, err := range l.clients[0].Scan(l.t.Context(), client.All()) {
		if err != nil {
			l.t.Fatalf("read all keys: %v", err)
		}
		state[i.Key] = item{nameOf(i.Value), i.Version}
	}
	return state
}
