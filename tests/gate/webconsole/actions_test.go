package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// confirm submits the form of a dry run, and requires that the action succeeds.
func (p page) confirm() page {
	p.browser.t.Helper()
	p.form().submit().follow()
	jobs := p.browser.awaitJob()
	if rawText(jobs.all("#jobs .badge")[0]) != "Done" {
		jobs.failf("want the newest action to be done")
	}
	return jobs
}

func (p page) wantObstacle(phrase string) {
	p.browser.t.Helper()
	if p.wantText(".obstacle", phrase); len(p.all("#confirm")) > 0 {
		p.failf("want no confirmation")
	}
}

func TestSplit(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		split := c.expand("/ui/actions/split?shard={shard}")
		outdated := b.open(split + "&slot=50").form()
		b.open(split).wantText("#ranges", "0–16383", "0–8191", "New 8192–16383")
		for _, slot := range []string{"0", "16384", "4294967297", "x"} {
			b.open(split + "&slot=" + slot).wantObstacle("from 1 to 16383")
		}
		dryRun := b.open(split+"&slot=100").wantText("#command", c.expand("kvctl shard split {shard} --at 100"))
		dryRun.confirm().wantText("#jobs", "owns slots 100–16383")
		dryRun.form().submit().follow()
		outdated.submit().want(http.StatusConflict).wantText("#conflict", "has changed").wantText("#ranges", "50–99")
		if jobs := b.awaitJob(); len(jobs.all("#jobs li")) != 1 || c.shardAt(0).Arc.To != 100 || len(c.shardMap().Records()) != 3 {
			jobs.failf("want one split at slot 100, got %v", c.shardMap().Records())
		}
		b.open(fmt.Sprint("/ui/actions/split?shard=", shardmap.SystemShard)).wantObstacle("data shard")
		b.get("/ui/actions/split?shard=99").want(http.StatusNotFound)
	})
}

func TestMerge(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, Shards: 2, ReplicationFactor: 1}, func(t *testing.T, c cluster, b *browser) {
		merge, right := c.expand("/ui/actions/merge?shard={shard}"), c.shardAt(8192)
		b.open(fmt.Sprint("/ui/actions/merge?shard=", right.Shard)).wantObstacle("No data shard follows")
		outdated := b.open(merge).form()
		b.open(fmt.Sprint("/ui/actions/split?slot=9000&shard=", right.Shard)).confirm()
		outdated.submit().want(http.StatusConflict)

		to, from := c.placeOf(c.shardAt(0))
		dryRun := b.open(merge).wantText("#ranges", c.expand("After {shard} 0–8999")).wantText("#command", c.expand("kvctl shard merge {shard}"))
		dryRun.wantText("#transfers", fmt.Sprint(right.Shard, " ", c.Servers[from[0]].Name, " ", c.Servers[to[0]].Name))
		dryRun.confirm().wantText("#jobs", "owns slots 0–8999")
		if arc := c.shardAt(0).Arc; arc.To != 9000 {
			t.Errorf("the shard owns %v", arc)
		}
	})
}

// The leader repeats the check, since the cluster can change between the confirmation and the call.
func TestAQueuedActionActsOnlyOnWhatWasShown(t *testing.T) {
	for target, reason := range map[string]string{"split?slot=50&": "has changed", "merge?": "not the right neighbor"} {
		withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
			first, second := b.open(c.expand("/ui/actions/split?slot=100&shard={shard}")).form(), b.open(c.expand("/ui/actions/"+target+"shard={shard}")).form()
			c.Servers[0].HangApply()
			first.submit().follow()
			second.submit().follow()
			c.Servers[0].Unhang()
			if jobs := b.awaitJob().wantText("#jobs", reason); jobs.text("#jobs .badge") != "Failed Done" || c.shardAt(0).Arc.To != 100 {
				jobs.failf("want only the first action to be done")
			}
		})
	}
}

func TestDrainAndUndrain(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 3, ReplicationFactor: 2}, func(t *testing.T, c cluster, b *browser) {
		drain, undrain := "/ui/actions/drain?node="+c.id(2), "/ui/actions/undrain?node="+c.id(2)
		b.open(undrain).wantObstacle("not draining")
		dryRun := b.open(drain).wantText("#command", "kvctl node drain n3")
		held := 0
		for _, shard := range c.shardMap().Records() {
			if with, without := c.placeOf(shard); slices.Contains(with, 2) {
				held++
				dryRun.wantText("#transfers", fmt.Sprint(shard.Shard, " n3 ", c.Servers[without[0]].Name))
			}
		}
		if held == 0 || len(dryRun.all("#transfers tbody tr")) != held {
			dryRun.failf("want %d replicas", held)
		}
		dryRun.confirm()
		c.awaitEmpty(2)
		b.open("/ui/nodes").wantText("#nodes", "Draining", "Stop draining")
		b.open(drain).wantObstacle("already draining")
		b.open("/ui/actions/drain?node=" + c.id(1)).wantObstacle("only 1 usable node would remain")
		b.open(c.expand("/ui/actions/move?shard={shard}&from={node}&to=") + c.id(2)).wantObstacle("add a node first")
		b.open(undrain).wantText("#command", "kvctl node drain n3 --cancel").confirm()
		if n, _ := c.shardMap().Node(shardmap.NodeID(c.id(2))); n.Draining {
			t.Error("the node is still draining")
		}
		b.get("/ui/actions/drain?node=n3").want(http.StatusNotFound)
	})
}

func TestAMoveOutlivesItsPage(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 1, ReplicationFactor: 1}, func(t *testing.T, c cluster, b *browser) {
		with, without := c.placeOf(c.shardAt(0))
		from, to := c.Servers[with[0]], c.Servers[without[1]]
		choice := b.open(c.expand("/ui/actions/move?shard={shard}&from={node}"))
		outdated := choice.form()
		if strings.Contains(choice.text("#command"), to.Name) {
			to = c.Servers[without[0]]
		}
		dryRun := b.open(choice.link("Choose")).wantText("#command", c.expand("kvctl shard move {shard} --from "+from.Name+" --to "+to.Name))
		to.HangApply()
		dryRun.form().submit().follow().wantText("#jobs", "Running")
		b.transport.CloseIdleConnections()
		time.Sleep(time.Second)
		to.Unhang()
		b.awaitJob().wantText("#jobs", "Done")
		if with, _ := c.placeOf(c.shardAt(0)); !slices.Equal(with, []int{to.Index}) {
			t.Errorf("the shard is on the nodes %v, want %d", with, to.Index)
		}
		outdated.submit().want(http.StatusConflict).wantObstacle("has no replica on " + from.Name)
	})
}

func TestALostLeaderLeavesTheOutcomeUnknown(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, _ *browser) {
		leader := c.systemLeader()
		b := c.browser((leader + 1) % 3)
		f := b.open(c.expand("/ui/actions/split?shard={shard}")).form()
		c.Servers[leader].HangApply()
		f.submit().follow().wantText("#jobs", "Running")
		c.Network.Reset(leader)
		b.awaitJob().wantText("#jobs", "Outcome unknown")
		c.Servers[leader].Unhang()
	})
}

func TestDryRunsNoticeZonesAndStoppedReplicas(t *testing.T) {
	o := nodetest.Options{Nodes: 4, Shards: 1, Configure: func(i int, c *config.Config) { c.Zone = []string{"a", "b", "c", "c"}[i] }}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		with, _ := c.placeOf(c.shardAt(0))
		move := c.expand("/ui/actions/move?shard={shard}&from=")
		b.open(move+c.id(0)).wantText(".warning", `2 replicas in zone "c"`)
		if p := b.open(move + c.id(with[2])); strings.Contains(p.text(".warning"), "zone") {
			p.failf("want no warning")
		}
		must(t, c.Servers[1].Stop())
		b.open(c.expand("/ui/actions/split?shard={shard}")).wantObstacle("on n2 is not running")
	})
}

func TestCommandsUseTheIDOfANodeWhoseNameCouldBeMisread(t *testing.T) {
	o := nodetest.Options{Nodes: 2, Shards: 1, ReplicationFactor: 1, Configure: func(i int, c *config.Config) { c.Name = []string{"--cancel", "a\u202eb"}[i] }}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		for i := range c.Servers {
			b.open("/ui/actions/drain?node="+c.id(i)).wantText("#command", "kvctl node drain "+c.id(i))
		}
	})
}

func TestCordonAndUncordon(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		cordon, uncordon := b.open("/ui/nodes").link("Cordon…"), "/ui/actions/uncordon?node="+c.id(2)
		b.open(uncordon).wantObstacle("not cordoned")
		for _, length := range []string{"0s", "8d", markup} {
			b.open(cordon + "&for=" + url.QueryEscape(length)).wantInert().wantObstacle("from 1s to 7d")
		}
		b.open(cordon+"&for=90m").wantText("#command", "kvctl node cordon n3 --for 90m").confirm()
		n, _ := c.shardMap().Node(shardmap.NodeID(c.id(2)))
		if left := time.Until(time.UnixMicro(int64(n.CordonedUntil))).Round(time.Minute); left != 90*time.Minute {
			t.Errorf("the cordon ends in %v", left)
		}
		eventually(t, "n3 is safe to stop", func() bool { return b.open("/ui/nodes").text(".stop") == "Safe to stop" })
		b.open("/ui/actions/cordon?node="+c.id(1)).wantText(".warning", "n3 is cordoned").form().submit().follow()
		b.awaitJob().wantText("#jobs", "Failed", "no quorum", "kvctl node cordon --force")

		must(t, c.Servers[1].Stop())
		time.Sleep(10 * time.Second)
		b.open("/ui/nodes").wantText("#nodes .bad", "Not safe to stop")
		b.open(uncordon).wantText("#command", "kvctl node uncordon n3").confirm()
		if c.shardMap().Cordoned(n.ID) {
			t.Error("the node is still cordoned")
		}
	})
}

// A browser can restore a field on the way back, and a user can type before the script has loaded.
func TestUI5_AnActionNeverIgnoresItsField(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		for _, tc := range []struct{ target, field, typed, command string }{
			{"/ui/actions/split?shard={shard}", "slot", "100", "--at 100"},
			{"/ui/actions/cordon?node={n1}", "for", "12h", "--for 12h"},
		} {
			f := b.open(c.expand(tc.target)).form()
			if f.fields[tc.field] == "" {
				t.Errorf("the confirmation of %s does not send the field %s", tc.target, tc.field)
			}
			again := f.with(tc.field, tc.typed).submit().want(http.StatusConflict).wantText("#command", tc.command)
			again.confirm().wantText("#jobs", tc.command)
		}
	})
}

func TestACordonCanBeExtended(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		c.cordon(2)
		time.Sleep(5 * time.Second)
		extend := b.open("/ui/nodes").link("Extend…")
		b.open(extend+"&for=10m").wantText(".warning", "shortens")
		b.open(extend+"&for=12h").wantText("h1", "Extend the cordon of n3").confirm()
		n, _ := c.shardMap().Node(shardmap.NodeID(c.id(2)))
		if left := time.Until(time.UnixMicro(int64(n.CordonedUntil))).Round(time.Minute); left != 12*time.Hour {
			t.Errorf("the cordon ends in %v", left)
		}
	})
}
