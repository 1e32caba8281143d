package standby

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/tests/sites"
)

// fillForFlush gives a database too many keys to list in one shard, and a few in each other one.
func (s *site) fillForFlush(db int) {
	s.p.Helper()
	var pairs strings.Builder
	for i := range state.MaxListedFlush + 1 {
		fmt.Fprintf(&pairs, " {a}%d old", i)
	}
	for i := range 20 {
		fmt.Fprintf(&pairs, " k%d old", i)
	}
	s.p.must(s.redis(fmt.Sprintf("SELECT %d | MSET%s | RPUSH {a}list old | HSET {a}hash old v | SADD {a}in old | SADD {a}out old | SET {a}ttl v EX 1000", db, &pairs)))
}

const (
	beforeFlush = "SET {a}changed v | RENAME {a}hash {a}renamed | DEL {a}in | MOVE {a}out 1 | SELECT 2 | MOVE {a}in 0"
	afterFlush  = "SET {a}1 new | SET k1 new | RPUSH {a}list new | HSET {a}hash new v | RENAME {a}hash {a}0"
)

func TestFL3_AStandbyRepeatsAFlush(t *testing.T) {
	for _, flush := range []string{"FLUSHDB", "FLUSHALL"} {
		inPair(t, func(p *pair) {
			p.a.fillForFlush(0)
			p.a.fillForFlush(2)
			p.connect()
			p.must(errors.Join(p.a.redis(beforeFlush), p.a.redis(flush), p.a.redis(afterFlush)))
			p.catchUp()
			p.switchAndCompare()
			if p.b.has("{a}2") || p.b.has("k2") || !p.b.has("k1") {
				p.Errorf("both clusters have missed %s", flush)
			}
		})
	}
}

// Each restore writes over the one before it, as if that had been interrupted.
func TestFL3_RestoresAreOnOneSideOfAFlush(t *testing.T) {
	inPair(t, func(p *pair) {
		p.a.fillForFlush(0)
		p.a.fillForFlush(2)
		p.must(p.a.schedule())
		p.awaitRecording()
		var checks []func(*backup.Manifest)
		for _, commands := range []string{beforeFlush, "FLUSHDB", afterFlush, "FLUSHALL | SET last v"} {
			p.must(p.a.redis(commands))
			want, err := sites.Read(p.Context(), p.a.kv())
			p.must(err)
			time.Sleep(time.Second)
			at := p.primaryTime()
			p.awaitRecording()
			checks = append(checks, func(m *backup.Manifest) {
				past, err := backup.FindPast(p.Context(), &p.location, m, at)
				p.must(err)
				p.must(errorOf(restores.Restore(p.Context(), past, &p.location, nil, restores.ClusterTarget{Client: p.b.kv(), Timeout: time.Minute, Resumed: true}, restores.RestoreOptions{})))
				if err := want.Check(p.Context(), p.b.kv()); err != nil {
					p.Errorf("after %s: %v", commands, err)
				}
			})
		}
		catalog, err := backup.OpenCatalog(p.Context(), &p.location)
		p.must(err)
		if n := len(catalog.Entries()); n != 1 {
			p.Fatalf("the recording has needed %d backups", n)
		}
		for _, check := range checks {
			check(catalog.Entries()[0].Manifest)
		}
	})
}
