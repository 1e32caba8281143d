//go:build unix

package apps

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

// timeout bounds a check, and every wait for progress.
const timeout = 2 * time.Minute

// onBothStores runs a test with the addresses of the Ringfort nodes, and with three times the
// address of a redis-server.
func onBothStores(t *testing.T, test func(t *testing.T, addresses []string)) {
	t.Run("Redis", func(t *testing.T) {
		address := testbed.StartDurableRedis(t).Address
		test(t, []string{address, address, address})
	})
	t.Run("Ringfort", func(t *testing.T) { test(t, startRingfort(t, "").PlainPorts()) })
}

func TestApplications(t *testing.T) {
	t.Run("GoQueue", func(t *testing.T) { onBothStores(t, checkGoQueue) })
	for _, app := range applications {
		t.Run(app.name, func(t *testing.T) { onBothStores(t, app.check) })
	}
}

func (a application) check(t *testing.T, addresses []string) { a.run(t, "check", addresses, timeout) }

// run runs a role on the first node. If the application has workers, they use the other nodes meanwhile.
func (a application) run(t *testing.T, role string, addresses []string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if a.queue != "" {
		for _, address := range addresses[1:] {
			a.prepare(ctx, t, "work", address).start()
		}
	}
	check := a.prepare(ctx, t, role, addresses[0])
	check.Env = append(check.Env, fmt.Sprintf("OTHER_REDIS_URLS=redis://%s redis://%s", addresses[1], addresses[2]))
	if err := check.start().Wait(); err != nil {
		t.Fatalf("%s failed, or did not end within %v: %v", role, limit, err)
	}
}
