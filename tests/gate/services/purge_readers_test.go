package services

import (
	"fmt"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestHF10_ASlowScanContinuesWithoutThePurgedValue(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		const fillers = 16 // more than the connection takes
		for i := range fillers {
			c.put(fmt.Sprint("{a}filler", i), make([]byte, 512<<10))
		}
		c.put("{a}secret", secret)
		seen := 0
		for item, err := range c.kv.Scan(t.Context(), client.All(), client.Piecewise()) {
			c.must(err)
			if item.Key == "{a}secret" {
				t.Fatal("the scan returns the secret")
			}
			if seen++; seen == 1 {
				c.remove("{a}secret")
				c.must(c.purge())
			}
		}
		if seen != fillers {
			t.Errorf("the scan returned %d of %d keys", seen, fillers)
		}
	})
}

func TestHF10_APurgeWaitsForAnEarlierExport(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		conn := c.Conn(0)
		defer conn.Close()
		admin := adminv1.NewAdminClient(conn)
		c.put("secret", secret)
		export, err := admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{ForExport: true})
		c.must(err)
		c.remove("secret")
		if err := c.purge(); err == nil || !strings.Contains(err.Error(), "consistent export") {
			t.Errorf("while an export can read the secret: %v", err)
		}
		_, err = admin.EndCut(t.Context(), &adminv1.EndCutRequest{Cut: export.Cut})
		c.must(err)
		_, err = admin.CreateCut(t.Context(), &adminv1.CreateCutRequest{}) // it has nothing to purge
		c.must(err)
		c.must(c.purge())
	})
}

func TestANodeWithoutReplicasReportsNoShortenedHistory(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 4}, func(t *testing.T, c purgeCluster) {
		time.Sleep(settle)
		for _, s := range c.Servers {
			if limit := s.Node().Store().Keeper().Status().LimitedBy; limit != "" {
				t.Errorf("the history of %s is limited by %s", s.Name, limit)
			}
		}
	})
}
