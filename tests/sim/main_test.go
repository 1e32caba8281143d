package sim

import (
	"flag"
	"os"
	"testing"
)

// quickCounts replace the defaults of these flags with -short.
var quickCounts = map[string]string{"sim.n": "8", "sim.ranges": "1", "sim.rollbacks": "2", "sim.backups": "1", "sim.clones": "1", "sim.leases": "1", "sim.ports": "1", "sim.ephemeral": "0", "sim.restarts": "0", "sim.slowfollowers": "0", "sim.growths": "0", "sim.outages": "1"}

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		flag.Visit(func(given *flag.Flag) { delete(quickCounts, given.Name) })
		for name, count := range quickCounts {
			if err := flag.Set(name, count); err != nil {
				panic(err)
			}
		}
	}
	os.Exit(m.Run())
}
