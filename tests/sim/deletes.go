package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
)

const (
	doomedKeys = 200
	// deleteRoundLimit covers the faults and the recovery of a scenario.
	deleteRoundLimit = 3 * time.Minute
)

// deleter runs one delete job after another while it rewrites some of their keys (DJ1, DJ2). It needs a
// plan that keeps the history.
type deleter struct {
	s    *scenario
	kv   *client.Client
	rng  *rand.Rand
	stop context.CancelFunc
	done chan error
}

func (d *deleter) start(quit <-chan struct{}) (err error) {
	if !d.s.plan.DeleteJobs {
		return nil
	}
	if d.kv, err = d.s.open(0xde, client.WithTimeout(deleteRoundLimit), client.WithUnreachableTimeout(deleteRoundLimit)); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	d.rng, d.stop, d.done = rand.New(rand.NewPCG(d.s.plan.Seed, 0xde)), stop, make(chan error, 1)
	go func() { d.done <- d.run(ctx, quit) }()
	return nil
}

// finish demands that the last job ends once the faults are over.
func (d *deleter) finish(well bool) error {
	if d.done == nil {
		return nil
	}
	defer d.stop()
	if !well {
		d.stop()
	}
	return errors.Join(<-d.done, d.kv.Close())
}

func (d *deleter) run(ctx context.Context, quit <-chan struct{}) error {
	for n := 1; ; n++ {
		if err := d.round(ctx, fmt.Sprint("doomed-", n)); err != nil {
			return fmt.Errorf("delete job %d: %w", n, err)
		}
		select {
		case <-quit:
			d.s.t.Logf("%d delete jobs were checked", n)
			return nil
		default:
		}
	}
}

func (d *deleter) round(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, deleteRoundLimit)
	defer cancel()
	keys, pairs := client.Prefix(id+"/"), make([]client.KV, doomedKeys)
	for i := range pairs {
		pairs[i].Key = fmt.Sprint(id, "/", i)
	}
	var before client.ScanReport
	if _, err := d.kv.PutMany(ctx, pairs); err != nil {
		return err
	}
	if _, err := d.kv.Count(ctx, keys, client.WithReport(&before)); err != nil {
		return err
	}
	from, to := keys.Bounds()
	spec := &adminv1.DeleteJobSpec{Database: "0", From: []byte(from), To: []byte(to), Rate: []uint64{0, 50, 200}[d.rng.IntN(3)]}
	if _, err := d.s.cluster.StartDeleteJob(ctx, id, spec); err != nil {
		return err
	}
	rewritten := make(map[string]bool)
	for _, pair := range pairs[:doomedKeys/10] {
		if _, err := d.kv.Put(ctx, pair.Key, nil); err != nil {
			return err
		}
		rewritten[pair.Key] = true
		time.Sleep(between(d.rng, 0, 20*time.Millisecond))
	}
	job, err := d.s.cluster.AwaitDeleteJob(ctx, id)
	if err != nil {
		return err
	}
	for i := range pairs { // this tells the watch that it has seen everything
		pairs[i].Value = []byte("end")
	}
	if _, err := d.kv.PutMany(ctx, pairs); err != nil {
		return err
	}
	deletes, err := d.replay(ctx, keys, before.Token(), rewritten)
	if err == nil && (job.Deleted > deletes || job.Deleted < deletes && !job.Undercounted) {
		err = fmt.Errorf("a watch has seen %d deletes, but the job reports %v", deletes, job)
	}
	return err
}

// replay checks the changes of each key, and returns the number of deletes.
func (d *deleter) replay(ctx context.Context, keys client.Keys, from client.Token, rewritten map[string]bool) (deletes uint64, _ error) {
	seen, ended := make(map[string]string), 0
	for changes, err := range d.kv.Watch(ctx, keys, client.From(from)) {
		if err != nil {
			return 0, err
		}
		for _, e := range changes.Events {
			if e.Type == client.EventDelete {
				deletes++
			}
			switch was := seen[e.Key]; {
			case len(e.Value) == 0:
				seen[e.Key] += e.Type.String() + ";"
			case rewritten[e.Key] && (was == "put;" || was == "delete;put;"), !rewritten[e.Key] && was == "delete;":
				ended++
			default:
				return 0, fmt.Errorf("%s (rewritten: %t) has had the changes %q", e.Key, rewritten[e.Key], was)
			}
		}
		if ended == doomedKeys {
			break
		}
	}
	return deletes, ctx.Err()
}
