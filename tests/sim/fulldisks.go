package sim

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	waitingJobs, claimedJobs = "jobs", "jobs-claimed" // in different slots
	drainWorkers             = 3
	// otherFiles leave about as much room for jobs as is free when the disk becomes low.
	otherFiles = 28 << 20
	// fullAfter is how long a push must be refused before the disks count as full. Truncating the
	// logs makes room at first.
	fullAfter = 5 * time.Second

	moveScript = `local job = redis.call('LPOP', KEYS[1])
if job then redis.call('RPUSH', KEYS[2], job) end
return job`
)

// drain is a way in which workers empty the queue.
type drain struct {
	take   []string
	claims bool // take moves the job to claimedJobs, from where LREM removes it
}

var drains = []drain{
	{take: []string{"LPOP", waitingJobs}},
	{take: []string{"LMOVE", waitingJobs, claimedJobs, "LEFT", "RIGHT"}, claims: true},
	{take: []string{"EVAL", moveScript, "2", waitingJobs, claimedJobs}, claims: true},
	{take: []string{"BLMOVE", waitingJobs, claimedJobs, "LEFT", "RIGHT", "1"}, claims: true},
}

// fullQueue is a job queue that fills the disks of the majority.
type fullQueue struct {
	*liveness
	bytes uint64   // of all jobs
	jobs  sync.Map // the checksums of those that were pushed and not yet taken
}

// fillAndDrain demands that workers get every job once although the disks are full, and that the space
// comes back without an operator. The register workload reads and deletes throughout.
func (l *liveness) fillAndDrain() {
	q := &fullQueue{liveness: l}
	for _, srv := range l.majority {
		l.s.disks[srv.Index].share(otherFiles)
	}
	q.fill()
	if way := int(l.plan.Variant % uint64(len(drains)+1)); way < len(drains) {
		q.drain(drains[way])
	} else {
		q.discard()
	}
	l.await("the reclamation of space", reclaimBound, q.reclaimed)
	q.logUsage()
}

// demandControl changes a setting while the disks of the majority are critical, for lack of bytes or
// of inodes (AD5, AD6).
func (l *liveness) demandControl() {
	left := []int64{3 * kib * kib, noInodes}[l.plan.Variant%2]
	for _, srv := range l.majority {
		defer l.s.disks[srv.Index].free()
	}
	l.await("the detection of full disks", reclaimBound, func(context.Context) (err error) {
		for _, srv := range l.majority {
			if srv.Node().Store().Disk().Space.Level < diskspace.Critical {
				l.s.disks[srv.Index].fill(left)
				err = fmt.Errorf("the disk of %s is not critical", srv.Name)
			}
		}
		return err
	})
	l.await("a change of a setting on critical disks", requestBound, func(ctx context.Context) error {
		_, err := l.s.cluster.SetSetting(ctx, "slow-request-threshold", "3s")
		if errors.Is(err, kverr.NoSpace) {
			l.fail(err)
		}
		return err
	})
}

func (q *fullQueue) logUsage() {
	for _, srv := range q.majority {
		store := srv.Node().Store()
		d := store.Databases(time.Second)
		q.s.logger.Info("disk usage", "node", srv.Name, "jobs", q.bytes, "free", store.Disk().Space.Free, "state", d.State, "log", d.Log)
	}
}

// discard deletes the list's key, which leaves its elements for the leader to find.
func (q *fullQueue) discard() {
	q.demand("the deletion of a list", requestBound, func(ctx context.Context) error {
		_, err := q.kv.Delete(ctx, waitingJobs)
		return err
	})
}

func (q *fullQueue) drain(way drain) {
	var workers sync.WaitGroup
	for i := range drainWorkers {
		workers.Go(func() { q.work(i, way) })
	}
	workers.Wait()
	for sum := range q.jobs.Range {
		q.fail(fmt.Errorf("the job with checksum %x was lost", sum))
	}
}

// fill pushes jobs that cannot be compressed until they are refused.
func (q *fullQueue) fill() {
	conn := q.connect(0)
	defer conn.Close()
	random := rand.NewChaCha8([32]byte{})
	job := make([]byte, 50*kib+q.rng.IntN(150*kib))
	for accepted := time.Now(); time.Since(accepted) < fullAfter; {
		_, _ = random.Read(job) // it cannot fail
		reply, ok := q.send(conn, "RPUSH", waitingJobs, string(job))
		switch {
		case !ok:
			return
		case reply.Code() == "OOM":
			q.rest(time.Second)
		default:
			q.jobs.Store(crc32.ChecksumIEEE(job), true)
			q.bytes += uint64(len(job))
			accepted = time.Now()
		}
	}
}

func (q *fullQueue) work(i int, way drain) {
	conn := q.connect(i)
	defer conn.Close()
	for {
		job, ok := q.send(conn, way.take...)
		if !ok || job.Kind == respclient.Null {
			return
		}
		if _, waiting := q.jobs.LoadAndDelete(crc32.ChecksumIEEE([]byte(job.Text))); !waiting {
			q.fail(errors.New("a worker got a job that was refused, damaged or already taken"))
		}
		if !way.claims {
			continue
		}
		if removed, ok := q.send(conn, "LREM", claimedJobs, "1", job.Text); ok && removed.Int != 1 {
			q.fail(errors.New("a claimed job is missing from its list"))
		}
	}
}

// reclaimed returns nil once most of the jobs' space is free, and every shard accepts puts.
func (q *fullQueue) reclaimed(ctx context.Context) error {
	for _, srv := range q.majority {
		if used := srv.Node().Store().Databases(time.Second).State.DiskSpaceUsage(); used > q.bytes/2 {
			return fmt.Errorf("%s still has %d KiB of data after all %d KiB of jobs were removed", srv.Name, used/kib, q.bytes/kib)
		}
	}
	for _, key := range q.keyPerShard("resumed/") {
		if _, err := q.kv.Put(ctx, key, make([]byte, kib)); err != nil {
			return err
		}
	}
	return nil
}
