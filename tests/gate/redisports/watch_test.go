package redisports

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
)

// watch returns the writes that a watch of all keys sees during some work. An event is "key=value",
// "key deleted" or "key TTL".
func (c *cluster) watch(work func()) (writes [][]string) {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	kv, err := client.Open(ctx, c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	c.must(err)
	defer kv.Close()
	signs := map[client.EventType]string{client.EventPut: "=", client.EventDelete: " deleted", client.EventDeadline: " TTL"}
	for ch, err := range kv.Watch(ctx, client.Prefix("")) {
		if ctx.Err() != nil {
			break
		}
		c.must(err)
		if work != nil {
			work()
			work = nil
			time.AfterFunc(time.Second, cancel)
		}
		var events []string
		for _, e := range ch.Events {
			events = append(events, e.Key+signs[e.Type]+string(e.Value))
		}
		if events != nil {
			writes = append(writes, events)
		}
	}
	return writes
}

// wantWrites expects exactly these writes, whose events are joined by commas.
func (c *cluster) wantWrites(want []string, work func()) {
	c.t.Helper()
	var got []string
	for _, events := range c.watch(work) {
		got = append(got, strings.Join(slices.Sorted(slices.Values(events)), ","))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the watch saw %d writes, %.200s; want %d, %.200s", len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

func TestGC5_AWatchSeesEveryWriteOfAKey(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		for _, p := range []port{plainPort, clusterPort} {
			s, keys := c.connect(p, 0), slices.Repeat([]string{fmt.Sprint(low, p)}, 500)
			c.wantWrites(forEach(keys, "$key=$n"), func() { s.want(forEach(keys, rateLimit, "$n")...) })
			c.wantWrites(forEach(keys[:8], "$key=$n", "$key TTL", "$key deleted", "$key-b=x,$key=2"), func() {
				s.want(forEach(keys[:8], "SET $key $n", "OK", "GET $key", `"$n"`, "EXPIRE $key 60", "1", "DEL $key", "1", "DEL $key", "0",
					"MULTI", "OK", "INCR $key", "QUEUED", "INCR $key", "QUEUED", "SET $key-b x", "QUEUED", "EXEC", "[1 2 OK]")...)
			})
		}
		var scripts [][]string
		for i := range 20 {
			scripts = append(scripts, forEach([]string{"hot"}, rateLimit, strconv.Itoa(i+1)))
		}
		c.wantWrites(forEach(slices.Repeat([]string{"hot"}, 20), "$key=$n"), func() { c.sendTogether(scripts...) })
	})
}

func TestGC5_AWatchSeesEveryWriteAcrossSlots(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const connections = 20
		keys := slices.Concat(numbered(8, low, lower), numbered(4, high))
		events := slices.Concat(c.watch(func() {
			c.connect(plainPort, 0).want(slices.Concat(
				forEach(keys, "INCR $key", "1", "GET $key", `"1"`, "INCR $key", "2", "GET $key", `"2"`), forEach(keys, "EXPIRE $key 60", "1"), forEach(keys, "DEL $key", "1"))...)
			c.sendTogether(slices.Repeat([][]string{forEach(keys, "SET $key v", "OK")}, connections)...)
		})...)
		want := append([]string{"=1", "=2", " TTL", " deleted"}, slices.Repeat([]string{"=v"}, connections)...)
		for _, key := range keys {
			var got []string
			for _, e := range events {
				if at := strings.IndexAny(e, "= "); e[:at] == key {
					got = append(got, e[at:])
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s has the events %q, want %q", key, got, want)
			}
		}
	})
}

func TestGC5_IntermediateValuesMayExceedOneTransaction(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		pairs := []string{"SETRANGE k 299999 x", "300000"}
		for i := range 50 {
			pairs = append(pairs, "APPEND k x", strconv.Itoa(300_001+i))
		}
		c.connect(plainPort, 0).want(pairs...)
		c.wantNoMemoryHeld()
	})
}
