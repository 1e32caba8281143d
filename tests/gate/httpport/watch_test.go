package httpport

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAWatchDeliversWholeTransactions(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		all, one := a.watch("prefix={t}"), a.watch("key={t}a&keys_only=true")
		a.put("other", "v")
		version := a.txn(`{"then": [{"op": "put", "key": "{t}a", "value": "1\n\nid: 2"}, {"op": "del", "key_hex": "7b747dff"}]}`).Version
		for s, changes := range map[*stream]string{
			all: `{"type":"put","key":"{t}a","value":"1\n\nid: 2"},{"type":"delete","key_base64":"e3R9/w=="}`,
			one: `{"type":"put","key":"{t}a"}`,
		} {
			if got, want := s.await("change"), fmt.Sprintf(`{"event":"change","version":%d,"changes":[%s]}`, version, changes); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		a.do("PATCH", "/v1/kv/{t}a?ttl=1s", "").want(204)
		for _, want := range []string{"deadline", "expire"} {
			if set := one.change(); set.Changes[0].Type != want {
				t.Errorf("got %+v, want %s", set, want)
			}
		}
	})
}

func TestAWatchOfSeveralPrefixesAndSomeEvents(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		s := a.watch("prefix={t}a&prefix={t}c&events=delete,expire")
		a.txn(`{"then": [{"op": "put", "key": "{t}a0", "value": "v"}]}`)
		a.txn(`{"then": [{"op": "del", "key": "{t}a"}, {"op": "del", "key": "{t}b"}, {"op": "del", "key": "{t}c"}]}`)
		if got := fmt.Sprint(s.change().Changes); got != "[{delete {t}a } {delete {t}c }]" {
			t.Errorf("got %s", got)
		}
		for _, query := range []string{"events=", "events=put,create", "ids=none", "ids=all&ids=all", "key=a&key=", strings.Repeat("key=a&", 257)} {
			a.do("GET", "/v1/watch?"+query, "").wantProblem(400, "invalid")
		}
	})
}

func TestPeriodicIDsFollowTheChanges(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		s := a.watch("prefix=k&ids=periodic")
		first := s.lastID
		a.put("k1", "v")
		var lines [3]string
		for i := range lines {
			lines[i], _ = s.in.ReadString('\n')
		}
		if lines[0] != "event: change\n" || lines[2] != "\n" {
			t.Fatalf("a change must have no id: %q", lines)
		}
		if start, e := time.Now(), s.next(); e.name != "progress" || time.Since(start) > time.Second {
			t.Fatalf("after %v: %+v", time.Since(start), e)
		}
		a.put("k2", "v")
		if set := a.watch("prefix=k", "Last-Event-ID: "+s.lastID).change(); set.Changes[0].Key != "k2" || s.lastID == first {
			t.Errorf("the id does not include the change before it: %+v", set)
		}
	})
}

// Python's requests splits decoded text at every Unicode line boundary, not only at newlines.
func TestAnEventIsOneLineOfUTF8(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const value = "Brasília Å \n\r\v\f\x1c\x1d\x1e\u0085\u2028\u2029"
		s := a.watch("key=k")
		a.put("k", value)
		data := s.await("change")
		if got := decode[changeSet](t, data).Changes[0].Value; got != value {
			t.Errorf("the value is %q, want %q", got, value)
		}
		if strings.ContainsAny(data, "\r\v\f\x1c\x1d\x1e\u0085\u2028\u2029") {
			t.Errorf("%q contains a line boundary", data)
		}
	})
}

func TestHeartbeatsAdvanceTheID(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		s := a.watch("prefix=quiet/")
		for range 12 { // longer than every timeout of the server
			start, before := time.Now(), s.lastID
			a.put("other", "v")
			if e := s.next(); e.name != "progress" || s.lastID == before || time.Since(start).Round(time.Second) != 10*time.Second {
				t.Fatalf("after %v: %+v, with a new id: %v", time.Since(start), e, s.lastID != before)
			}
		}
	})
}

func TestAWatchResumesAcrossACrashAndASplit(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		shard := shardOf(c, "k")
		leader := leaderOf(c, shard)
		other := newCaller(t, c, (leader.Index+1)%3, nil)
		var written, seen []string
		write := func() {
			for range 10 {
				written = append(written, fmt.Sprintf("k%02d", len(written)))
				other.put(written[len(written)-1], "v")
			}
		}
		read := func(s *stream, n int) {
			for range n {
				seen = append(seen, s.change().Changes[0].Key)
			}
		}
		s := newCaller(t, c, leader.Index, nil).watch("prefix=k")
		first := s.lastID
		write()
		read(s, 5)
		leader.Crash(0, nil)
		write()
		s = other.watch("prefix=k&position="+first, "Last-Event-ID: "+s.lastID)
		read(s, 10)
		s.body.Close()

		if err := leader.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		conn := c.Conn(leaderOf(c, shardmap.SystemShard).Index)
		defer conn.Close()
		if _, err := adminv1.NewAdminClient(conn).SplitShard(t.Context(), &adminv1.SplitShardRequest{Shard: uint64(shard), At: shardmap.Slots / 2}); err != nil {
			t.Fatal(err)
		}
		write()
		s = other.watch("prefix=k", "Last-Event-ID: "+s.lastID)
		read(s, 15)
		write()
		read(s, 10)
		if slices.Sort(seen); !slices.Equal(seen, written) {
			t.Errorf("saw %v", seen)
		}
	})
}

func TestACompactedPositionIsGone(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		if _, err := a.cluster.SetSetting(t.Context(), "history-bytes", "1MiB"); err != nil {
			t.Fatal(err)
		}
		a.put("k", "0")
		position := a.page("").Position
		for range 40 {
			a.put("k", strings.Repeat("x", 1<<20))
		}
		time.Sleep(5 * time.Second) // on the virtual clock, for the limit to take effect
		a.do("GET", "/v1/watch", "", "Last-Event-ID: "+position).wantProblem(410, "compacted")
	})
}

// The test spells out a token, because a cluster with so many shards would take too long to start.
func TestATokenOf1024ShardsFitsInTheHeader(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const shards = 1024
		version := a.put("k", "old").version()
		cluster := a.cluster.Servers[0].Node().Map().ClusterID()
		b := binary.AppendUvarint(append([]byte{1, 1, byte(len(cluster))}, cluster...), shards)
		for range shards {
			b = binary.AppendUvarint(append(b, 0, shardmap.Slots/shards), version)
		}
		token := base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))))
		a.put("k", "new")
		if set := a.watch("key=k&position="+token, "Last-Event-ID: "+token).change(); set.Changes[0].Value != "new" {
			t.Errorf("got %+v", set)
		}
	})
}

func TestAWatchIsRefusedUntilEveryShardAnswers(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *nodetest.Cluster) {
		c.Servers[1].Crash(0, nil)
		c.Servers[2].Crash(0, nil)
		time.Sleep(5 * time.Second)
		newCaller(t, c, 0, nil).do("GET", "/v1/watch", "").wantProblem(503, "unavailable")
	})
}
