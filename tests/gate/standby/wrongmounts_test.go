package standby

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/sites"
)

// remountable is a path that can come to lead to another store.
type remountable struct {
	atomic.Pointer[nodetest.Bucket]
}

func (r *remountable) Put(ctx context.Context, name string, data []byte) error {
	return r.Load().Put(ctx, name, data)
}

func (r *remountable) PutNew(ctx context.Context, name string, data []byte) error {
	return r.Load().PutNew(ctx, name, data)
}

func (r *remountable) Get(ctx context.Context, name string) ([]byte, error) {
	return r.Load().Get(ctx, name)
}

func (r *remountable) Delete(ctx context.Context, name string) error {
	return r.Load().Delete(ctx, name)
}

func (r *remountable) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	return r.Load().List(ctx, prefix)
}

func TestSB10_ANodeThatLooksAtAnOldCopyDoesNotBlindTheOthers(t *testing.T) {
	mounts := make([]sites.Mount, 3)
	var path remountable
	inPairWith(t, func(p *pair, o *nodetest.Options) {
		withMounts(mounts)(p, o)
		path.Store(&p.location)
		mounts[0].Location = &path
	}, func(p *pair) {
		p.connect()
		for _, down := range []bool{true, false} { // The first node becomes the one that looks.
			mounts[1].Down.Store(down)
			mounts[2].Down.Store(down)
			time.Sleep(5 * time.Second)
		}
		old := new(nodetest.Bucket)
		p.must(old.Put(p.Context(), "role-probe-old", nil))
		path.Store(old)
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{Force: true, PrimaryIsStopped: true})))
		time.Sleep(45 * time.Second)
		p.a.wantNoNodeOffered()
	})
}

func TestSB11_AnotherStoreAtTheSamePathRenewsNoLease(t *testing.T) {
	var path remountable
	inPairWith(t, func(p *pair, _ *nodetest.Options) {
		path.Store(&p.location)
		p.a.mount.Location = &path
	}, func(p *pair) {
		p.connect()
		p.must(p.setLease(backup.MinLease, false))
		path.Store(new(nodetest.Bucket))
		time.Sleep(15 * time.Second)
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{})))
		p.must(p.a.schedule())
		time.Sleep(10 * time.Second)
		if p.setLease(backup.MinLease, false) == nil || p.setLease(0, false) == nil {
			p.Error("the lease was changed in the wrong store without --force")
		}
		p.a.wantNoNodeOffered()
		p.must(p.setLease(0, true))
	})
}

// The primary still looks at its former location, but does not need it to renew the lease.
func TestSB11_ACopyInAFormerLocationEndsNoLease(t *testing.T) {
	for _, followsFirst := range []bool{false, true} {
		followFormerLocation(t, followsFirst)
	}
}

func followFormerLocation(t *testing.T, beforeTheMove bool) {
	var former sites.Mount
	inPairWith(t, func(p *pair, o *nodetest.Options) {
		former.Location = &sites.Copy{Source: &p.location}
		mounts := map[string]locations.Storage{"/former": &former, "/backups": &p.a.mount}
		o.Backups = func(int) backupjob.Environment {
			return backupjob.Environment{Open: func(name string) (locations.Storage, error) { return mounts[name], nil }}
		}
	}, func(p *pair) {
		p.b.mount.Location = former.Location
		p.must(p.a.ScheduleBackups(p.Context(), &adminv1.BackupSchedule{Location: "/former", EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6}))
		p.awaitRecording()
		if beforeTheMove {
			p.must(p.b.follow())
		}
		p.connect()
		p.must(p.setLease(backup.MinLease, false))
		p.catchUp()
		former.Down.Store(true)
		if errorOf(p.promote(&adminv1.PromoteRequest{Force: true})) == nil {
			p.a.wantNoNodeOffered()
		}
	})
}
