package power

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// restoredMiB gives each of three shards more than one staged table.
const restoredMiB = 240

// All nodes lose power several times during a restore, which is repeated until it is complete.
func TestPowerCutsDuringRestores(t *testing.T) {
	if *cutsWanted == 0 || os.Geteuid() != 0 || *mutantWanted != "" {
		t.Skip("NOT RUN: run make fault-power as root, without a mutant")
	}
	seed, location := newSeed(), filepath.Join(home, "backups")
	t.Logf("seed %d", seed)
	want := backUpRandomKeys(t, random(seed, 3), location)
	for _, way := range []struct {
		name    string
		command []string
		longest time.Duration // until a cut
	}{
		{"seed", []string{"cluster", "init", "--wait", "--shards", "3"}, 3 * time.Second},
		{"log", []string{"backup", "restore", "--rate", "6MiB"}, 15 * time.Second}, // slow enough for checkpoints
	} {
		t.Run(way.name, func(t *testing.T) {
			c := newCluster(t, random(seed, 4), 3072*mib, harness.Config{FirstPort: 26601, Nodes: nodeCount, Unformed: way.name == "seed"})
			command := append(way.command, "--from", location)
			for cuts := 0; ; cuts++ {
				if cuts == 4 {
					t.Log(c.Must(0, command...))
					break
				}
				restore := c.Begin(append(command, "--timeout", "5s")...)
				c.pause(between(c.r, way.longest/3, way.longest))
				c.cut(c.nodes)
				result := restore.Wait()
				t.Log(result)
				c.start(c.nodes)
				c.Eventually("all nodes answer", upTimeout, c.Answer)
				if result.Code == 0 || result.Code == 4 { // the cut may have hidden its success
					break
				}
			}
			c.cut(c.nodes)
			c.comeBack(c.nodes)
			c.Agree()
			if got := checksum(t, c.Client()); got != want {
				t.Errorf("the cluster has %s, and the original had %s", got, want)
			}
		})
	}
}

func backUpRandomKeys(t *testing.T, r *rand.Rand, location string) string {
	c := newCluster(t, r, 0, harness.Config{FirstPort: 26601, Nodes: 1, Init: []string{"--replication-factor", "1"}})
	defer c.end()
	kv, values := c.Client(), rand.NewChaCha8([32]byte{})
	for range restoredMiB {
		pairs := make([]client.KV, 256)
		for i := range pairs {
			pairs[i] = client.KV{Key: fmt.Sprint(r.Uint64()), Value: make([]byte, mib/len(pairs))}
			_, _ = values.Read(pairs[i].Value) // never fails
		}
		_, err := kv.PutMany(t.Context(), pairs)
		harness.Check(t, err)
	}
	c.Must(0, "backup", "create", "--to", location)
	return checksum(t, kv)
}

func checksum(t *testing.T, kv *client.Client) string {
	sum, keys := sha256.New(), 0
	for item, err := range kv.Scan(t.Context(), client.All()) {
		harness.Check(t, err)
		fmt.Fprintf(sum, "%s=%s", item.Key, item.Value)
		keys++
	}
	return fmt.Sprintf("%d keys with the checksum %x", keys, sum.Sum(nil))
}
