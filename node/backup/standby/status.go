package standby

import (
	"bytes"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// lagAllowance covers the move of a recording to another node.
const lagAllowance = 30 * time.Second

func maxLag(changesEvery time.Duration) time.Duration { return 2*changesEvery + lagAllowance }

// lag has its last term so that a primary whose clock is ahead cannot hide that its recording has stopped.
func (p *progress) lag(now time.Time) time.Duration {
	return max(0, now.Sub(p.Cursor.Until), now.Sub(p.AdvancedAt))
}

// behind also limits how long a demotion is trusted. A cancellation that cannot be recorded waits as long (SB5).
func (p *progress) behind(now time.Time) bool { return p.lag(now) > maxLag(p.Cursor.Site.Every) }

func (p *progress) final(now time.Time) bool { return p.Cursor.Final() && !p.behind(now) }

// Status returns this node's view, or nil if the cluster has always been a primary. It needs no quorum.
func (j *Job) Status() *adminv1.StandbyStatus {
	site := j.o.Guard.Site()
	if site.Role == shardmap.Replaced && site != j.o.Map().Site() {
		site.Epoch++ // a successor that is not stored yet outranks what other nodes report
	}
	if site.Epoch == 0 {
		return nil
	}
	var p progress
	if system, here := j.o.Catalog(); here {
		err := system.Scan(func(key, value []byte, version uint64) (err error) {
			if bytes.Equal(key, registry.StandbyKey()) {
				p, err = progressOf(value, version)
			}
			return err
		})
		if err != nil {
			p = progress{Problem: summary(err)}
		}
	}
	return j.statusOf(site, &p)
}

func (j *Job) statusOf(site shardmap.Site, p *progress) *adminv1.StandbyStatus {
	s := &adminv1.StandbyStatus{
		Site: wire.SiteToProto(site), Version: p.version, Location: p.Location, Problem: p.Problem, Final: p.Cursor.Final(), Promotion: p.Promotion,
	}
	if p.Location == "" {
		return s
	}
	if p.Round == 0 {
		s.Loading, s.LoadedSlots = p.Backup, uint32(j.loadedSlots.Load())
	} else if !p.Promotion.GetInconsistent() {
		s.CompleteUntilUs = p.Cursor.Until.UnixMicro()
	}
	if site.Role == shardmap.Standby {
		s.LagUs, s.MaxLagUs = p.lag(j.now()).Microseconds(), maxLag(p.Cursor.Site.Every).Microseconds()
		s.Final, s.Limitation = p.final(j.now()), p.limitation()
		s.Unacknowledged = p.Limitation == "" && p.unacknowledged()
		s.LeaseUs = p.Cursor.Site.Lease.Length.Microseconds()
	}
	return s
}
