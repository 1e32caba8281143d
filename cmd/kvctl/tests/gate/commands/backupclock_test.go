package commands

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

// kvctlClock is the index of kvctl among the clocks of a site.
const kvctlClock = 7

func TestBS9_OneWrongClockChangesNoRestore(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for who, index := range map[string]int{"node": 0, "kvctl": kvctlClock} {
		for _, by := range []time.Duration{24 * time.Hour, -24 * time.Hour, 30 * time.Second, -30 * time.Second} {
			t.Run(fmt.Sprint(who, " ", by), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { restoreWithWrongClock(t, index, by) })
			})
		}
	}
}

func restoreWithWrongClock(t *testing.T, index int, by time.Duration) {
	var skews nodetest.Skews
	s, dir := siteOf(t, nodetest.Options{Shards: 2, Clock: skews.Clock}), t.TempDir()
	s.clock = skews.Clock(kvctlClock)
	skews.Set(index, by)
	stop := s.follow(exit.OK, dir)
	rng := rand.New(rand.NewPCG(uint64(by), uint64(index)))
	state := func(prefix string) (text string) {
		for item, err := range s.kv.Scan(t.Context(), client.Prefix(prefix)) {
			s.must(nil, err)
			text += fmt.Sprintln(strings.TrimPrefix(item.Key, prefix), string(item.Value), item.Expires.Add(-100*time.Millisecond).Round(time.Second))
		}
		return text
	}
	var times []time.Time
	var states []string
	expires := time.Now().Add(time.Hour).Truncate(time.Second)
	for i := range 20 {
		s.must(s.kv.Put(t.Context(), fmt.Sprint("k/", rng.IntN(5)), fmt.Append(nil, i), client.WithTTL(time.Until(expires))))
		times, states = append(times, time.Now().Add(time.Duration(100+rng.IntN(300))*time.Millisecond)), append(states, state("k/"))
		if time.Sleep(500 * time.Millisecond); i == 10 {
			s.kvctl("backup", "create", "--to", dir)
		}
	}
	time.Sleep(time.Second)
	stop()
	for i, at := range times {
		text, into := at.Format(time.RFC3339Nano), fmt.Sprint(i, "/")
		if i%2 == 1 {
			text = time.Until(at).String()
		}
		s.kvctl("backup", "restore", "--from", dir, "--at", text, "--prefix", "k/", "--into-prefix", into)
		if got := state(into); got != states[i] {
			t.Errorf("--at %s restored\n%swant\n%s", text, got, states[i])
		}
	}
	s.run(t.Context(), exit.NotFound, "", "backup", "restore", "--from", dir, "--at", time.Now().Add(5*time.Second).Format(time.RFC3339), "--prefix", "k/")
	if removed := s.kvctl("backup", "prune", "--from", dir, "--keep-within", "1h"); removed != "" {
		t.Errorf("--keep-within removed %s", removed)
	}
	for _, off := range []time.Duration{0, by} {
		skews.Set(index, off)
		s.kvctl("put", "k/0", "off by "+off.String())
		newest := strings.TrimSpace(s.kvctl("backup", "create", "--to", dir))
		s.kvctl("backup", "prune", "--from", dir, "--keep-last", "1")
		if left, err := os.ReadDir(filepath.Join(dir, "backups")); err != nil || len(left) != 1 || left[0].Name() != newest+".json" {
			t.Errorf("prune has kept %v (%v), want %s", left, err, newest)
		}
	}
}

func TestBS9_TwoClocksThatDisagreeResolveNoRelativeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skews nodetest.Skews
		s, dir := newSite(t, 1), t.TempDir()
		s.clock = skews.Clock(kvctlClock)
		skews.Set(kvctlClock, 24*time.Hour)
		s.kvctl("put", "k", "v", "--ttl", "1h")
		s.kvctl("backup", "create", "--to", dir)
		s.run(t.Context(), exit.Usage, "", "backup", "restore", "--from", dir, "--at", "-1s", "--prefix", "k")
		s.kvctl("backup", "restore", "--from", dir, "--prefix", "k", "--into-prefix", "copy")
		s.kvctl("get", "copy")
	})
}
