package services

import (
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestHF9_NoChangeOutlivesTheLimit(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		put := c.put("secret", secret)
		time.Sleep(90 * time.Second)
		c.put("recent", []byte("keeps the file"))
		c.set("history-keep", "1m")
		time.Sleep(settle)
		c.wantReplay("from a time", "secret", 0, true, false)
		c.wantReplay("from a token", "secret", 0, false, false)
		c.wantReplay("from an old token that has missed nothing old", "recent", put, false, true)
		time.Sleep(time.Minute)
		if g, _ := c.Servers[0].Node().Store().Group(dataShard); g.Status().WatchBytes > 0 {
			t.Error("the change buffer keeps expired changes")
		}
	})
}

func TestHF9_WithoutFilesOnlyATokenReachesFarBack(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		c.set("history-keep", "0")
		c.put("secret", secret)
		c.wantReplay("at once", "secret", 0, true, true)
		time.Sleep(time.Minute + settle)
		c.wantReplay("from a time", "secret", 0, true, false)
		c.wantReplay("from a token", "secret", 0, false, true)
		for _, err := range c.kv.Watch(t.Context(), client.Key("other"), client.Since(time.Time{})) {
			if !errors.Is(err, client.ErrCompacted) {
				t.Errorf("the watch has started: %v", err)
			}
			break
		}
	})
}

func TestHF9_OneWrongClockDecidesNothing(t *testing.T) {
	for _, skew := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		var skews nodetest.Skews
		withPurgeCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, c purgeCluster) {
			c.set("history-keep", "1m")
			c.put("secret", secret)
			wrong := c.follower()
			skews.Set(wrong.Index, skew)
			time.Sleep(settle)
			c.wantInFiles(skew.String()+", within the limit", true)
			c.wantReplay(skew.String()+", within the limit", "secret", 0, true, true)
			c.must(wrong.Stop())
			time.Sleep(time.Minute) // no entry will tell the node how long it was down
			c.startAll()
			c.wantReplay(skew.String()+", past the limit", "secret", 0, true, false)
			time.Sleep(settle)
			if files := wrong.Node().Store().Engine().History().Stats().Files; files > 0 {
				t.Errorf("%v: %d files are kept past the limit", skew, files)
			}
		})
	}
}

func TestHF9_ChangesExpireWhileTheMachineSleeps(t *testing.T) {
	var skews nodetest.Skews
	withPurgeCluster(t, nodetest.Options{Nodes: 1, Clock: skews.Clock}, func(t *testing.T, c purgeCluster) {
		c.put("secret", secret)
		skews.Set(0, 25*time.Hour)
		time.Sleep(settle)
		c.wantReplay("after a day's sleep", "secret", 0, true, false)
	})
}

// Changes that were dated a day early would expire as soon as the clock is corrected.
func TestT1_OneSlowClockDoesNotDateTheChanges(t *testing.T) {
	for slow := range 3 {
		var skews nodetest.Skews
		skews.Set(slow, -24*time.Hour)
		withPurgeCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, c purgeCluster) {
			if lag := time.Since(time.UnixMicro(int64(c.put("k", nil)))); lag > time.Second {
				t.Errorf("with a slow clock on n%d, shard time is %v behind", slow+1, lag)
			}
		})
	}
}
