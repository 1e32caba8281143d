package standby

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// progress is a standby's entry in the system shard, where it is stored as JSON.
type progress struct {
	Location string `json:"location"`
	Backup   string `json:"backup"`
	// Prepared says that all shards were empty and in standby mode.
	Prepared bool `json:"prepared,omitempty"`
	// Cleared is the round in which a reload deletes the earlier data, or 0.
	Cleared uint64 `json:"cleared,omitempty"`
	// Round is the one that has led to Cursor, or 0 until the backup is loaded.
	Round  uint64          `json:"round"`
	Cursor restores.Cursor `json:"cursor"`
	// AdvancedAt is when Cursor.Until last changed, by this cluster's clock.
	AdvancedAt time.Time `json:"advanced_at"`
	// Pending may be partly applied. Its rounds have consecutive numbers from PendingRound on.
	Pending      *restores.Advance `json:"pending,omitempty"`
	PendingRound uint64            `json:"pending_round,omitempty"`

	Problem   string             `json:"problem,omitempty"`
	Promotion *adminv1.Promotion `json:"promotion,omitempty"`
	// Limitation is why the location cannot decide between the sites.
	Limitation string `json:"limitation,omitempty"`
	// ProbeSuffix differs for each load, because a copy of a location also has the answers to earlier probes.
	ProbeSuffix string `json:"probe_suffix,omitempty"`
	// Schedules are those whose markers the location had when the probe got its name.
	Schedules []string `json:"schedules,omitempty"`
	// Shared says that the primary has acknowledged the probe, and so sees what the standby writes.
	Shared bool `json:"shared,omitempty"`

	version uint64 // when it was read
	stored  []byte
}

func progressOf(value []byte, version uint64) (p progress, err error) {
	if version == 0 {
		return p, nil
	}
	if err := json.Unmarshal(value, &p); err != nil {
		return p, kverr.New(kverr.Format, "system shard: the progress of the standby cannot be read: %w", err)
	}
	p.version, p.stored = version, value
	return p, nil
}

// task is one turn on the leader of the system shard, with the state that it has read there.
type task struct {
	*Job
	progress
	system catalog.Catalog
	site   shardmap.Site
}

var errOvertaken = kverr.New(kverr.NotLeader, "another node has led the system shard meanwhile")

func (j *Job) begin(ctx context.Context) (t *task, err error) {
	t = &task{Job: j}
	if t.system, err = j.o.Controller.Lead(); err != nil {
		return nil, err
	}
	if err := t.readSite(ctx); err != nil {
		return nil, err
	}
	v, err := t.system.Get(ctx, registry.StandbyKey())
	if err == nil {
		t.progress, err = progressOf(v.Data, v.Version)
	}
	return t, err
}

func (t *task) readSite(ctx context.Context) error {
	v, err := t.system.Get(ctx, registry.SiteKey())
	if err == nil {
		t.site, err = registry.SiteOf(v.Data, v.Version)
	}
	return err
}

// save stores the progress, unless another node has changed it.
func (t *task) save(ctx context.Context) error {
	next, err := json.Marshal(&t.progress)
	if err != nil {
		return err
	}
	err = t.system.Change(ctx, registry.StandbyKey(), func(was replica.Value) ([]byte, error) {
		if !bytes.Equal(was.Data, t.stored) {
			return nil, errOvertaken
		}
		t.version = was.Version + 1 // a lower bound
		return next, nil
	})
	if err == nil {
		t.stored = next
	}
	return err
}

// setRole stores t.site with another role, and tells all nodes.
func (t *task) setRole(ctx context.Context, role shardmap.SiteRole) error {
	next := t.site
	next.Role = role
	err := t.system.Change(ctx, registry.SiteKey(), func(was replica.Value) ([]byte, error) {
		if was.Version != t.site.Epoch {
			return nil, errOvertaken
		}
		return registry.SiteEntry(next).Value, nil
	})
	if err != nil {
		return err
	}
	detail := "to " + string(cmp.Or(role, "primary"))
	if user := access.From(ctx).Name(); user != "" {
		detail += ", by " + user
	}
	t.o.Controller.RecordEvent(ctx, t.system, &adminv1.Event{Kind: catalog.EventRole, Detail: detail})
	if err := t.readSite(ctx); err != nil || t.site.Role != role {
		return errOvertaken
	}
	return t.system.Publish(ctx)
}

// setAccess replaces the users and roles, unless another node has advanced and may have stored newer ones.
// A standby that enforces permissions keeps doing so, whatever the mode of its primary.
func (t *task) setAccess(ctx context.Context, table *adminv1.AccessTable) error {
	if err := t.o.checkAccess(table); err != nil {
		return sourceError{err}
	}
	return t.system.Change(ctx, registry.AccessKey(), func(was replica.Value) ([]byte, error) {
		current, err := t.system.Get(ctx, registry.StandbyKey())
		if err != nil || !bytes.Equal(current.Data, t.stored) {
			return nil, cmp.Or(err, error(errOvertaken))
		}
		keeps, err := isEnforced(was)
		if err != nil {
			return nil, err
		}
		next := new(adminv1.AccessTable)
		proto.Merge(next, table)
		if keeps {
			next.Mode = adminv1.AccessMode_ACCESS_MODE_ENFORCE
		}
		return registry.AccessEntry(next).Value, nil
	})
}

// isEnforced reports whether a stored access table is enforced.
func isEnforced(v replica.Value) (bool, error) {
	if !v.Found {
		return false, nil
	}
	held, err := registry.AccessOf(v.Data, v.Version)
	return held.GetTable().GetMode() == adminv1.AccessMode_ACCESS_MODE_ENFORCE, err
}

// checkLockout refuses a primary with a user who could do nothing after a promotion. Only the start is checked,
// because a standby that stopped for a later user would lose writes over what one command repairs.
func (t *task) checkLockout(ctx context.Context) error {
	own, err := t.system.Get(ctx, registry.AccessKey())
	if err != nil {
		return err
	}
	if enforced, err := isEnforced(own); err != nil || !enforced {
		return err
	}
	b, err := t.o.openBase(ctx, t.Location, t.Backup)
	if err != nil || b.access.GetMode() == adminv1.AccessMode_ACCESS_MODE_ENFORCE {
		return err
	}
	for _, user := range b.access.GetUsers() {
		if len(user.GetRoles()) == 0 && !user.GetDisabled() {
			return conflict("this cluster enforces permissions, which would lock out the primary's user %s: "+
				"give that user a role and create a backup, or run kvctl access report on this cluster", user.GetName())
		}
	}
	return nil
}

// checkAccess refuses a table that would lock everybody out.
func (o *Options) checkAccess(table *adminv1.AccessTable) error {
	if table.GetMode() == adminv1.AccessMode_ACCESS_MODE_ENFORCE && !o.Identifies {
		return conflict("the primary enforces permissions: start the nodes of the standby with --certs and without --certs-optional")
	}
	return cmp.Or(access.Validate(table), access.CheckStorable(table, o.Map().Level()))
}
