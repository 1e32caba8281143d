package sites

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	accounts = 12
	// FarFuture is the Unix time of the TTLs that never end in a test.
	FarFuture = 3_600_000_000
	script    = `redis.call('DECRBY',KEYS[1],ARGV[1]);redis.call('INCRBY',KEYS[2],ARGV[1]);return(redis.call('SADD',KEYS[3],ARGV[2]))`
)

// Load is a set of Redis clients that run transfers, scripts and jobs.
type Load struct {
	// Stop returns when all clients have ended. It can be repeated.
	Stop      func()
	transfers sync.Map // the time of each acknowledgment, by the key of the transfer's receipt
	count     atomic.Int64
}

// Start runs one client for each address. It pauses for up to think between its requests.
func Start(dial respclient.Dial, addresses []string, seed uint64, think time.Duration) *Load {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	l := &Load{Stop: func() { cancel(); clients.Wait() }}
	for i, address := range addresses {
		clients.Go(func() {
			redis, rng := respclient.New(dial, address), rand.New(rand.NewPCG(seed, uint64(i)))
			defer redis.Close()
			for n := 0; clock.Sleep(ctx, time.Duration(rng.Int64N(int64(think)))) == nil; n++ {
				id := fmt.Sprintf("%d.%d.%d", seed, i, n)
				request := draw(rng, id)
				if Run(ctx, redis, request) == nil && strings.Contains(request, "receipt/") {
					l.transfers.Store("receipt/"+id, time.Now())
					l.count.Add(1)
				}
			}
		})
	}
	return l
}

// Transfers counts the acknowledged transfers.
func (l *Load) Transfers() int64 { return l.count.Load() }

func draw(rng *rand.Rand, id string) string {
	const transfer = "MULTI | DECRBY account/$A $N | INCRBY account/$B $N | SET receipt/$ID $N | EXEC"
	requests := []string{
		transfer, transfer, transfer,
		"EVAL " + script + " 3 account/$A account/$B scripts $N $ID",
		"RPUSH waiting $ID $ID. | LMOVE waiting active LEFT RIGHT | LTRIM active -20 -1 | LINSERT waiting BEFORE $ID. x",
		"XGROUP CREATE jobs workers 0 MKSTREAM | XADD jobs MAXLEN 30 * job $ID | XREADGROUP GROUP workers w$A STREAMS jobs >",
		"MULTI | RPUSH {r}a $ID | SADD {r}s $ID | RPUSH {r}b x | RENAME {r}a {r}t | RENAME {r}b {r}a | RENAME {r}t {r}b | EXEC",
		"HSET {$ID}draft f $N | EXPIREAT {$ID}draft $FAR | RENAME {$ID}draft {$ID}done | HSET {$ID}draft g $N",
		"SET lease/$ID x PX 200 | EXPIREAT lease/$ID $FAR | SET brief/$A x PX 200",
		"SELECT 3 | ZINCRBY scores $N m$A | ZREM scores m$B | SET k$A $ID EXAT $FAR | DEL k$B | SELECT 0",
	}
	return strings.NewReplacer("$ID", id, "$A", strconv.Itoa(rng.IntN(accounts)), "$B", strconv.Itoa(rng.IntN(accounts)),
		"$N", strconv.Itoa(1+rng.IntN(1000)), "$FAR", fmt.Sprint(int64(FarFuture))).Replace(requests[rng.IntN(len(requests))])
}

// Run sends commands that are separated by bars, and returns their errors.
func Run(ctx context.Context, redis *respclient.Client, commands string) error {
	var pipeline [][]string
	for command := range strings.SplitSeq(commands, "|") {
		pipeline = append(pipeline, strings.Fields(command))
	}
	replies, err := redis.Pipeline(ctx, pipeline...)
	for _, reply := range replies {
		for _, r := range append(reply.Items, reply) {
			if r.Kind == respclient.Error {
				err = errors.Join(err, errors.New(r.Text))
			}
		}
	}
	return err
}

// Check fails unless the accounts add up, and every transfer that was acknowledged by a time has its receipt.
func (l *Load) Check(ctx context.Context, kv *client.Client, until time.Time) error {
	sum, found := 0, make(map[string]bool)
	for item, err := range kv.Scan(ctx, client.All(), client.AnyType(), client.BySlot()) {
		balance := 0
		if err == nil && strings.HasPrefix(item.Key, "account/") {
			balance, err = strconv.Atoi(string(item.Value))
		}
		if err != nil {
			return err
		}
		sum, found[item.Key] = sum+balance, true
	}
	if sum != 0 || l.Transfers() == 0 {
		return fmt.Errorf("the accounts add up to %d after %d transfers", sum, l.Transfers())
	}
	for key, at := range l.transfers.Range {
		if at := at.(time.Time); !found[key.(string)] && !at.After(until) {
			return fmt.Errorf("%s is missing, although it was acknowledged %v before the limit", key, until.Sub(at))
		}
	}
	return nil
}
