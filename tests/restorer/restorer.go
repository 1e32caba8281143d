package restorer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// restoreTimeout is the default --timeout of kvctl backup restore.
const restoreTimeout = 30 * time.Second

// Restorer is one process. Its exported fields may be changed before it runs.
type Restorer struct {
	// Rate is as in backup.RestoreOptions.
	Rate int64
	// BeforeCall precedes each call to the system shard, and Progress follows reads of the backup. Both may block.
	BeforeCall func()
	Progress   func(bytes int)
	// Finish stands for restoring the users and settings.
	Finish func()

	cluster *nodetest.Cluster
	process nodetest.Process
	from    locations.Storage
	asked   atomic.Int64 // the node that may lead the system shard
}

// New returns a process that reads from a location.
func New(c *nodetest.Cluster, from locations.Storage) *Restorer {
	process := c.NewProcess()
	return &Restorer{
		BeforeCall: func() {}, Progress: func(int) {}, Finish: func() {},
		cluster: c, process: process, from: process.Location(from),
	}
}

// Leader reaches the system shard from this process.
func (r *Restorer) Leader() sharedrestore.Leader {
	return sharedrestore.Leader{On: r.onLeader, Timeout: restoreTimeout}
}

func (r *Restorer) onLeader(ctx context.Context, do func(context.Context, adminv1.SharedRestoresClient) error) (err error) {
	r.BeforeCall()
	for range r.cluster.Servers {
		address := r.cluster.Servers[int(r.asked.Load())%len(r.cluster.Servers)].Address()
		conn, failure := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(r.process.Dial))
		if failure != nil {
			return failure
		}
		err = wire.ErrorFromStatus(do(ctx, adminv1.NewSharedRestoresClient(conn)), wire.Unsent)
		_ = conn.Close() // it fails only when closed already
		if err == nil || errors.Is(err, kverr.Conflict) {
			break
		}
		r.asked.Add(1)
	}
	return err
}

// Begin proposes to restore past, and returns the restore that the cluster then has.
func (r *Restorer) Begin(ctx context.Context, past *backup.Past, parts int) (*adminv1.SharedRestore, error) {
	pin, err := past.Pin(ctx, r.from)
	if err != nil {
		return nil, err
	}
	plan, err := json.Marshal(pin)
	if err != nil {
		return nil, err
	}
	state, err := r.Leader().Get(ctx)
	if err != nil {
		return nil, err
	}
	request := &adminv1.BeginSharedRestoreRequest{Mark: past.ID, MarkVersion: state.GetMarkVersion(), Plan: plan, PartEnds: sharedrestore.Divide(parts, nil)}
	if err := r.Leader().Begin(ctx, request); err != nil {
		return nil, err
	}
	state, err = r.Leader().Get(ctx)
	return state.GetRestore(), err
}

// Run takes part in a restore until it is complete.
func (r *Restorer) Run(ctx context.Context, restore *adminv1.SharedRestore) (sharedrestore.Result, error) {
	past, err := r.open(ctx, restore)
	if err != nil {
		return sharedrestore.Result{}, err
	}
	participant := sharedrestore.Participant{
		Leader: r.Leader(), Name: fmt.Sprint("process", r.process.Index), Count: r.count,
		Restore: func(ctx context.Context, part *sharedrestore.Part) (restores.Restored, error) {
			return r.restore(ctx, past, part)
		},
		Finish: func(context.Context) ([]byte, error) {
			r.Finish()
			return nil, nil
		},
		Waiting: func(*adminv1.SharedRestore) {},
	}
	return participant.Run(ctx, restore.GetId())
}

func (r *Restorer) open(ctx context.Context, restore *adminv1.SharedRestore) (*backup.Past, error) {
	var pin backup.Pin
	if err := json.Unmarshal(restore.GetPlan(), &pin); err != nil {
		return nil, err
	}
	m, err := backup.Find(ctx, r.from, pin.Backup)
	if err != nil {
		return nil, err
	}
	return pin.Open(ctx, r.from, m)
}

func (r *Restorer) client(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	var endpoints []string
	for _, s := range r.cluster.Servers {
		endpoints = append(endpoints, s.Address())
	}
	opts = append(opts, client.WithDialer(r.process.Dial), client.WithClock(clock.NewVirtual()),
		client.WithTimeout(restoreTimeout), client.WithUnreachableTimeout(restoreTimeout))
	return client.Open(ctx, strings.Join(endpoints, ","), opts...)
}

func (r *Restorer) restore(ctx context.Context, past *backup.Past, part *sharedrestore.Part) (restores.Restored, error) {
	fence, err := part.Fence(ctx)
	if err != nil {
		return restores.Restored{}, err
	}
	kv, err := r.client(ctx, fence...)
	if err != nil {
		return restores.Restored{}, err
	}
	defer kv.Close() // its writes have ended
	o := restores.RestoreOptions{Only: restores.Selection{Slots: part.Slots}, Resumed: part.Resumed, Rate: r.Rate, Progress: r.Progress}
	part.Pace(&o)
	return restores.Restore(ctx, past, r.from, nil, restores.ClusterTarget{Client: kv, Timeout: restoreTimeout, Resumed: part.Resumed}, o)
}

func (r *Restorer) count(ctx context.Context, slots shardmap.Arc) (uint64, error) {
	kv, err := r.client(ctx, sharedrestore.Scanning()...)
	if err != nil {
		return 0, err
	}
	defer kv.Close() // it has written nothing
	return kv.Count(ctx, client.All().InSlots(slots), client.Piecewise())
}
