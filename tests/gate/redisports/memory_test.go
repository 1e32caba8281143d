package redisports

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
)

const (
	mib         = 1 << 20
	smallMemory = 32 * mib
	noMemory    = "TRYAGAIN requests and unread responses have reached"
	neverFits   = "TOOLARGE the request needs more than"
)

func limitMemory(_ int, c *config.Config) { c.MaxClientMemory = smallMemory }

func withSmallMemory(t *testing.T, test func(*testing.T, *cluster)) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: limitMemory}, test)
}

// encoded is a request of any size, which an inline command cannot be.
func encoded(line string) string {
	words := strings.Split(line, " ")
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	return b.String()
}

func TestUnreadRepliesAreCharged(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		for name, request := range map[string]string{
			"script":      encoded("EVAL return(string.rep('x',2^21)) 0"),
			"transaction": "MULTI\r\n" + strings.Repeat("SETRANGE k 1048575 x\r\nGETDEL k\r\n", 2) + "EXEC\r\n",
			"absent keys": encoded("MGET" + strings.Repeat(" k", 60_000)),
			"echo":        encoded("ECHO " + strings.Repeat("x", 2*mib)),
		} {
			s := c.connect(plainPort, 0)
			s.send(request)
			time.Sleep(time.Second)
			if held := c.heldBytes(); held < 2*mib {
				t.Errorf("%s: %d bytes are charged", name, held)
			}
			s.raw.Close()
			c.wantNoMemoryHeld()
		}
	})
}

func TestWhatDoesNotFitIsRefusedBeforeItCommits(t *testing.T) {
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want(
			"EVAL redis.call('SET',KEYS[1],1);return(string.rep('x',8.5e6)) 1 written", neverFits,
			"EVAL for\ti=1,9\tdo\tredis.pcall('SETRANGE',KEYS[i],1048575,'x')end 9 written b c d e f g h i", neverFits,
		)
		for _, repeated := range [][]string{
			{"SETRANGE k 1048575 x", "QUEUED", "GETDEL k", "QUEUED"},
			{"SETRANGE k 1048575 x", "QUEUED", "GETRANGE k 0 0", "QUEUED", "DEL k", "QUEUED"},
			{"EVAL return(string.rep('x',1e6)) 0", "QUEUED"},
		} {
			s.want("MULTI", "OK", "SET written 1", "QUEUED")
			for range 9 {
				s.want(repeated...)
			}
			s.want("EXEC", neverFits)
		}
		s.want("EXISTS written", "0")

		// Values that are overwritten and not returned are garbage.
		s.want("MULTI", "OK")
		for range 10 {
			s.want("SETRANGE k 1048575 x", "QUEUED", "SETBIT k 0 1", "QUEUED")
		}
		if reply := s.do("EXEC"); len(reply.Items) != 20 {
			t.Errorf("a transaction that rewrites one value got %.200s", reply)
		}
		c.wantNoMemoryHeld()
	})
}

func TestIdleTransactionsDoNotKeepOthersOut(t *testing.T) {
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		set := "SET large " + strings.Repeat("x", 400<<10)
		other, small, first, watcher := c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(plainPort, 0)
		small.want("WATCH w", "OK", "MULTI", "OK", "INCR n", "QUEUED")
		watcher.want("WATCH"+strings.Repeat(" "+strings.Repeat("w", 4000), 8), "OK")
		first.want("MULTI", "OK", "SET lost "+strings.Repeat("x", 100<<10), "QUEUED")

		// While memory is plentiful, a transaction may take its time.
		other.want("MULTI", "OK", set, "QUEUED")
		time.Sleep(time.Minute)
		other.want("EXEC", "[OK]")

		var idle []*session
		for c.heldBytes() < smallMemory*7/10 {
			s := c.connect(clusterPort, 0)
			s.want("MULTI", "OK", "SET k "+strings.Repeat("x", 200<<10), "QUEUED", "SET k "+strings.Repeat("x", 200<<10), "QUEUED")
			idle = append(idle, s)
		}
		other.want("SET a 1", "OK", "GET a", `"1"`)
		for start := time.Now(); time.Since(start) <= clientmem.ScarceWait+clientmem.Lag; time.Sleep(100 * time.Millisecond) {
			for _, s := range idle { // a sign of life does not extend the time
				s.do("PING")
			}
		}
		if held := c.heldBytes(); held > smallMemory/2 {
			t.Errorf("idle transactions still hold %d bytes", held)
		}
		other.want("SET large "+strings.Repeat("x", 900<<10), "OK")

		// Nobody is disconnected, and no part of a discarded transaction is applied.
		first.want("SET lost 1", "QUEUED", "EXEC", "EXECABORT Transaction discarded because of: it was open for too long", "EXISTS lost", "0")
		watcher.want("MULTI", "OK", "SET lost 1", "QUEUED", "EXEC", "EXECABORT", "EXISTS lost", "0", "MULTI", "OK", "INCR m", "QUEUED", "EXEC", "[1]")
		small.want("EXEC", "[1]")
	})
}

func TestSlowReadersAreDisconnectedOnlyWhileMemoryIsScarce(t *testing.T) {
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).want("SETRANGE k 1048575 x", "1048576")
		// readSlowly reads a reply of 1 MiB in 16 seconds, and reports whether it got all of it.
		readSlowly := func(complete chan<- bool) {
			s := c.connect(plainPort, 0)
			s.send("GET k\r\n")
			synctest.Wait()
			go func() {
				var err error
				for i := 0; i < 16 && err == nil; i++ {
					time.Sleep(time.Second)
					_, err = io.CopyN(io.Discard, s.raw, 64<<10)
				}
				complete <- err == nil
			}()
		}
		complete := make(chan bool, 20)
		if readSlowly(complete); !<-complete {
			t.Error("a slow reader was disconnected although memory was plentiful")
		}
		for range cap(complete) {
			readSlowly(complete)
		}
		before := c.heldBytes()
		time.Sleep(clientmem.ScarceWait + 2*clientmem.Lag)
		if after := c.heldBytes(); before <= smallMemory/2 || after > smallMemory/2 {
			t.Errorf("slow readers held %d bytes, and %d after their time was up", before, after)
		}
		for range cap(complete) {
			<-complete
		}
	})
}

func TestAClientThatSendsTooFarAheadIsDisconnected(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for range 34 { // the last ones stay in the buffers of the network
			s.send(encoded("ECHO " + strings.Repeat("x", mib)))
		}
		if held := c.heldBytes(); held < 30*mib {
			t.Errorf("%d bytes are charged", held)
		}
		time.Sleep(resp.WriteTimeout + time.Second)
		if clients := c.connect(plainPort, 0).do("CLIENT LIST").Text; strings.Count(clients, "\n") != 1 {
			t.Errorf("the clients are %s", clients)
		}
		c.wantNoMemoryHeld()
	})
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // pools survive one collection
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestUnreadElementsTakeNoMoreMemoryThanIsCharged(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).want("RPUSH list"+strings.Repeat(" x", 60_000), "60000", "XADD stream 1"+strings.Repeat(" x", 60_000), `"1-0"`)
		for _, request := range []string{
			"LRANGE list 0 -1", "XREAD STREAMS stream 0", "MULTI\r\nLRANGE list 0 -1\r\nEXEC", "MULTI\r\nINCR {list}n\r\nLRANGE list 0 -1\r\nEXEC",
		} {
			before := liveHeap() - c.heldBytes()
			for range 6 {
				c.connect(plainPort, 0).send(request + "\r\n")
			}
			time.Sleep(time.Second)
			if uncharged := liveHeap() - c.heldBytes() - before; uncharged > 12*mib { // the network and the disk are in memory too
				t.Errorf("%q: %d MiB are not charged", request, uncharged/mib)
			}
		}
	})
}

func TestTheInterpreterIsChargedToClientMemory(t *testing.T) {
	withCluster(t, nodetest.Options{Latency: hop, Configure: limitMemory}, func(t *testing.T, c *cluster) {
		hold := evalOf("local large = string.rep('x', 15e6) for i = 1, 50 do redis.call('GET', i) end", "0")
		wait := c.connect(plainPort, 0).start(hold, "(nil)")
		time.Sleep(hop)
		s := c.connect(plainPort, 0)
		s.want(hold, noMemory, "EVAL return(1) 0", "1", evalOf("string.rep('x', 30e6)", "0"), neverFits)
		wait()
		s.want(hold, "(nil)")
	})
}
