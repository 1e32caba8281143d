package redisports

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
)

// scanAll follows a cursor to its end. It asks for the connection of each page, given the last page.
func scanAll(t *testing.T, options string, next func(last []string) *session) (keys []string) {
	t.Helper()
	var page []string
	for cursor, pages := "0", 0; pages == 0 || cursor != "0"; pages++ {
		reply := next(page).do("SCAN " + cursor + " " + options)
		if len(reply.Items) != 2 || pages > 1000 {
			t.Fatalf("page %d is %.200s", pages+1, reply)
		}
		cursor, page = reply.Items[0].Text, texts(reply.Items[1])
		if _, err := strconv.ParseUint(cursor, 10, 53); err != nil || len(page) > resp.MaxScanPage {
			t.Fatalf("a page has %d keys and the cursor %s", len(page), cursor)
		}
		keys = append(keys, page...)
	}
	return keys
}

func wantKeys(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got %d keys, which differ from the %d that are wanted", len(got), len(want))
	}
}

func TestACursorSurvivesSplitsAndAChangeOfNode(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		keys := slices.Concat(s.fill("k", 150), s.fill(low, 7), s.fill(high, 30))
		pages := 0
		wantKeys(t, scanAll(t, "COUNT 10", func([]string) *session {
			switch pages++; pages {
			case 2:
				c.split(high)
			case 9:
				c.split(low)
			}
			return c.connect(plainPort, pages%3)
		}), keys)
		wantKeys(t, scanAll(t, "MATCH k1?", func([]string) *session { return s }), keys[10:20])
		// With COUNT 11, the matches fit one page. With COUNT 10, they are paged by slot.
		for _, count := range []string{"10", "11"} {
			wantKeys(t, scanAll(t, "MATCH k11* COUNT "+count, func([]string) *session { return s }), slices.Concat(keys[11:12], keys[110:120]))
		}
	})
}

func TestACursorPagesThroughOneSlotWhileKeysAreDeleted(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, deleter := c.connect(plainPort, 0), c.connect(plainPort, 0)
		keys := slices.Concat(s.fill(lower, 3), s.fill(low, 10_500), s.fill(high, 3))
		wantKeys(t, scanAll(t, "COUNT 1000", func(last []string) *session {
			if half := last[:len(last)/2]; len(half) > 0 {
				deleter.want("DEL "+strings.Join(half, " "), strconv.Itoa(len(half)))
			}
			return s
		}), keys)
		s.want("FLUSHALL", "OK", "DBSIZE", "0")
		c.wantNoMemoryHeld()
	})
}

// A node keeps the order of a large slot between pages. That must not hide a key from a later iteration.
func TestAnAbandonedIterationDoesNotServeALaterOne(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		s, other := c.connect(plainPort, 0), c.connect(plainPort, 1)
		keys := s.fill(low, 2*resp.MaxScanPage)
		abandoned := s.do("SCAN 0")
		firstPage := texts(abandoned.Items[1])
		// The new keys leave the end of the first page where it is.
		keys = append(keys, s.fill(low+"new", 20)...)
		for _, key := range texts(other.do("SCAN 0").Items[1]) {
			if !slices.Contains(firstPage, key) {
				s.want("DEL "+key, "1")
				keys = slices.DeleteFunc(keys, func(k string) bool { return k == key })
			}
		}
		wantKeys(t, scanAll(t, "COUNT 1000", func(last []string) *session {
			if last == nil {
				return other
			}
			return s
		}), keys)
	})
}

func TestThePlainPortCoversAllKeysAndTheClusterPortThoseOfItsNode(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		plain := c.connect(plainPort, 2)
		own := [][]string{plain.fill(low, 20), plain.fill(high, 30), nil}
		check := func(s *session, keys []string) {
			t.Helper()
			s.want("DBSIZE", strconv.Itoa(len(keys)))
			wantKeys(t, texts(s.do("KEYS *")), keys)
			wantKeys(t, scanAll(t, "COUNT 7", func([]string) *session { return s }), keys)
			if key := s.do("RANDOMKEY").Text; slices.Contains(keys, key) != (len(keys) > 0) {
				t.Errorf("RANDOMKEY returned %q", key)
			}
		}
		check(plain, slices.Concat(own...))
		for node, keys := range own {
			check(c.connect(clusterPort, node), keys)
		}
		c.connect(clusterPort, 2).want("FLUSHALL", "OK")
		c.connect(clusterPort, 0).want("FLUSHALL", "OK")
		check(plain, own[1])
		plain.want("FLUSHALL", "OK")
		check(plain, nil)
	})
}

func TestKeyspaceCommandsSeeCollections(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		same := func([]string) *session { return s }
		for _, db := range []string{"0", "3"} {
			for _, line := range []string{"SELECT " + db, "SET string v", "HSET hash f v", "RPUSH list a b", "SADD set a", "ZADD zset 1 a", "XADD stream 1 f v"} {
				s.do(line)
			}
			for _, name := range []string{"string", "hash", "list", "set", "zset", "stream"} {
				wantKeys(t, scanAll(t, "COUNT 2 TYPE "+strings.ToUpper(name), same), []string{name})
			}
			s.do("FLUSHDB")
			wantKeys(t, scanAll(t, "COUNT 2", same), nil)
		}
	})
}
