package commands

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
)

// withKeeper runs a test on changed keys, with the node that has their snapshot.
func withKeeper(t *testing.T, open func(site) string, test func(s site, keeper *nodetest.Server, token string)) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 3, Shards: 1, Configure: nodetest.WithAdmin})
		s.kvctl("put", "p/1", "old")
		s.kvctl("put", "p/2", "old")
		token := strings.TrimSpace(open(s))
		s.kvctl("put", "p/2", "new")
		keeper := slices.IndexFunc(s.cluster.Servers, func(node *nodetest.Server) bool {
			series, _ := s.cluster.Scrape(t, node.Index)
			return series["ringfort_kept_snapshots"] > 0
		})
		test(s, s.cluster.Servers[keeper], token)
	})
}

// avoiding adds the endpoint of another node to a command.
func (s site) avoiding(node *nodetest.Server, args ...string) []string {
	other := s.cluster.Servers[(node.Index+1)%len(s.cluster.Servers)]
	return slices.Clip(append(args, "--endpoints", other.Address()))
}

func (s site) wantStdout(want string, args ...string) {
	s.Helper()
	if got := s.kvctl(args...); got != want {
		s.Errorf("%q printed %q, want %q", args, got, want)
	}
}

func TestRG7_ALaterPageWaitsForAStalledNode(t *testing.T) {
	firstPage := func(s site) string {
		_, report := s.outputs(s.Context(), exit.OK, "", "scan", "p/", "--limit", "1", "--report")
		_, token, _ := strings.Cut(report, "token: ")
		return token
	}
	withKeeper(t, firstPage, func(s site, keeper *nodetest.Server, token string) {
		page := s.avoiding(keeper, "scan", "p/", "--after", "p/1", "--position", token)
		time.AfterFunc(3*time.Second, keeper.Pause())
		s.wantStdout("p/2\told\n", page...)

		// Released scripts start again after this exit code and kind.
		resume := keeper.Pause()
		s.wantStderr(exit.Conflict, `"kind":"changed"`, append(page, "-o", "json")...)
		s.wantStderr(exit.Conflict, "hint: to start again", page...)
		resume()
		s.wantStdout("p/2\told\n", page...)
	})
}

func TestRG7_AStallIsNoFinalErrorForASnapshot(t *testing.T) {
	withKeeper(t, func(s site) string { return s.kvctl("snapshot", "open", "p/") }, func(s site, keeper *nodetest.Server, token string) {
		get := s.avoiding(keeper, "get", "p/2", "--snapshot", token)
		time.AfterFunc(3*time.Second, keeper.Pause())
		s.wantStdout("old\n", get...)

		resume := keeper.Pause()
		s.wantStderr(exit.Unavailable, "hint: ", get...)
		s.wantStderr(exit.Unavailable, "hint: ", s.avoiding(keeper, "scan", "p/", "--snapshot", token)...)
		resume()
		s.wantStdout("old\n", get...)

		defer keeper.Pause()()
		s.wantStderr(exit.Unavailable, "leave the snapshot to expire", s.avoiding(keeper, "snapshot", "close", token)...)
	})
}
