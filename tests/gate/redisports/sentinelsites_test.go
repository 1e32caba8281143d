package redisports

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/sites"
)

// startSites returns a primary and its standby, with one node each.
func startSites(t *testing.T) (primary, standby *cluster) {
	location := new(nodetest.Bucket)
	env := backupjob.Environment{Open: func(string) (locations.Storage, error) { return location, nil }}
	start := func(seed uint64) *cluster {
		o := nodetest.Options{Nodes: 1, Shards: 1, Seed: seed, Configure: withSentinelPort, Backups: func(int) backupjob.Environment { return env }}
		return &cluster{Cluster: nodetest.Start(t, withPorts(o)), t: t}
	}
	primary = start(1)
	standby = start(2)
	schedule := &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6}
	primary.must(primary.ScheduleBackups(t.Context(), schedule))
	primary.eventually("the primary records its changes", func() bool {
		status, _ := primary.Backups()
		return status.GetProgress().GetChangesUntilUs() > 0
	})
	_, err := sites.ChangeRole(t, standby.Cluster, adminv1.StandbyClient.Follow, &adminv1.FollowRequest{Location: "/backups"})
	standby.must(err)
	sites.AwaitRole(t, standby.Cluster, "the standby to follow", func(s *health.Standby) bool { return s.State == "following" })
	return primary, standby
}

func TestSE4_SentinelClientsFollowASwitchOfSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary, standby := startSites(t)
		primary.wantMaster(0, 0)
		writer := primary.connect(plainPort, 0)
		bystander := primary.connect(clusterPort, 0)
		listeners := []*session{standby.connect(plainPort, 0), standby.connect(sentinelPort, 0)}
		for _, s := range listeners {
			s.wantCode("", "SUBSCRIBE +switch-master")
		}

		demoted := make(chan error, 1)
		go func() {
			_, err := sites.ChangeRole(t, primary.Cluster, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{})
			demoted <- err
		}()
		writer.wantGentleClose(10 * time.Second)
		primary.must(<-demoted)
		bystander.want("PING", "PONG")

		_, err := sites.ChangeRole(t, standby.Cluster, adminv1.StandbyClient.Promote, &adminv1.PromoteRequest{})
		standby.must(err)
		for _, s := range listeners {
			if got := s.receive().String(); got != `["message" "+switch-master" "mymaster n1.test 6379 n1.test 6379"]` {
				t.Errorf("the subscriber received %s", got)
			}
		}
	})
}

// wantGentleClose checks that the node stops replying before it stops reading. Over TCP, it would
// otherwise reset the connection, and discard replies that are on their way.
func (s *session) wantGentleClose(within time.Duration) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < within; time.Sleep(97 * time.Millisecond) {
		sent := time.Now()
		s.send("PING\r\n")
		if _, err := io.ReadFull(s.raw, make([]byte, len("+PONG\r\n"))); err == nil {
			continue
		}
		if time.Since(sent) < time.Second/2 { // The simulated network cannot close only one direction.
			s.t.Error("the node closed the connection without lingering")
		}
		return
	}
	s.t.Fatalf("the connection is still open after %v", within)
}
