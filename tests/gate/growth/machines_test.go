package growth

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// networkRate is in bytes per second and direction. It relates to diskRate as 10 Gbit/s does to an SSD that
// sustains 1.25 GB/s.
const networkRate = diskRate

// withMachines is withCluster for nodes with limited disks, and a limited network for every process. A client
// on a machine of its own comes from NewProcess, and reaches a backup location through its method Location.
func withMachines(t *testing.T, nodes int, test func(*cluster, slowDisks)) {
	disks := make(slowDisks, nodes)
	limit := func(o *nodetest.Options) {
		disks.install(o)
		o.Bandwidth = networkRate
	}
	withOptions(t, nodes, 0, limit, func(c *cluster) { test(c, disks) })
}

// clientOf opens a client in a process.
func (c *cluster) clientOf(p nodetest.Process, opts ...client.Option) *client.Client {
	return c.client(append(opts, client.WithDialer(p.Dial))...)
}

// The tests that compare times would pass without a limit, so this one checks the limits themselves.
func TestEachProcessHasItsOwnBandwidth(t *testing.T) {
	const size = 512 << 10
	const transfer = size * time.Second / networkRate
	withMachines(t, 1, func(c *cluster, _ slowDisks) {
		c.must(c.Bucket.Put(c.t.Context(), "object", make([]byte, size)))
		_, err := c.client().Put(c.t.Context(), "key", valueOf("key", size))
		c.must(err)
		download := func(p nodetest.Process) func() error {
			return func() error {
				_, err := p.Location(&c.Bucket).Get(c.t.Context(), "object")
				return err
			}
		}
		get := func(p nodetest.Process) func() error {
			kv := c.clientOf(p)
			return func() error {
				_, err := kv.Get(c.t.Context(), "key")
				return err
			}
		}
		a, b := c.NewProcess(), c.NewProcess()
		for _, test := range []struct {
			name      string
			at        [2]func() error
			transfers time.Duration
		}{
			{"two processes download", [2]func() error{download(a), download(b)}, 1},
			{"one process downloads and reads", [2]func() error{download(a), get(a)}, 2},
			{"two processes read from one node", [2]func() error{get(a), get(b)}, 2},
		} {
			began, other := time.Now(), make(chan error)
			go func() { other <- test.at[0]() }()
			c.must(test.at[1]())
			c.must(<-other)
			if took := time.Since(began); took < test.transfers*transfer || took > test.transfers*transfer+transfer/2 {
				c.t.Errorf("%s in %v, want about %v", test.name, took, test.transfers*transfer)
			}
		}
	})
}
