package services

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestImportsAndRestoresAcceptAKeyThatIsAboutToExpire(t *testing.T) {
	withDeleteCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c deleteCluster) {
		to := restores.ClusterTarget{Client: c.kv, Timeout: time.Minute}
		if err := to.Put(t.Context(), "a", nil, restores.Expiry{Left: time.Microsecond}); err != nil {
			t.Errorf("Put: %v", err)
		}
		if err := to.PutBatch(t.Context(), []client.KV{{Key: "b"}}, []restores.Expiry{{Left: time.Microsecond}})[0].Err; err != nil {
			t.Errorf("PutBatch: %v", err)
		}
	})
}
