package webconsole

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestT1_TTLsAreShownByShardTime(t *testing.T) {
	var skews nodetest.Skews
	withCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, _ cluster, b *browser) {
		skews.Set(0, time.Hour)
		b.send("PUT", "/v1/kv/k?ttl=3h30m", "v")
		b.open("/ui/data").wantText("#keys", "3 h")
		b.open("/ui/data/key?key=k").wantText(".tiles", "TTL 3 h")
	})
}

func TestTheOverviewNamesAWrongClock(t *testing.T) {
	var skews nodetest.Skews
	withCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, _ cluster, b *browser) {
		skews.Set(0, time.Hour)
		time.Sleep(5 * time.Second)
		b.open("/ui/").wantText(".findings", "clock of n1 is 1h0m0s ahead")
	})
}
