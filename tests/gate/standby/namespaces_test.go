package standby

import (
	"errors"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (s *site) etcd(name string) nodetest.Namespace { return s.Servers[0].Namespace(s.p.T, name) }

// failBack replaces the old primary with a new cluster, and switches to that.
func (p *pair) failBack() *site {
	nodetest.LoseNodes(p.a.Servers...)
	back := &pair{T: p.T}
	back.a.Cluster, back.a.p = p.b.Cluster, back
	p.b.mount.Location = &back.location
	back.b.Cluster = nodetest.Start(p.T, back.b.options(back, 1))
	back.connect()
	p.must(back.demote(&adminv1.DemoteRequest{}))
	p.must(errorOf(back.promote(&adminv1.PromoteRequest{})))
	return &back.b
}

func TestNS4_EachPromotionRaisesTheRevisionsButACanceledDemotionDoesNot(t *testing.T) {
	inPair(t, func(p *pair) {
		busy, idle := p.a.etcd("default"), p.a.etcd("idle")
		busy.Must(&mvcc.Create{})
		idle.Must(&mvcc.Create{})
		idle.Put("k", "v")
		busy.Must(&mvcc.Grant{ID: 7, TTL: 86400})
		busy.Fill("k", 1100, "old")
		p.connect()
		busy.Must(&mvcc.Put{Key: []byte(strings.Repeat("x", mvcc.MaxKeyBytes)), Value: make([]byte, 1536<<10), Lease: 7})
		busy.Must(&mvcc.Compact{Revision: busy.Fill("k", 100, "new")})
		want, wantIdle := busy.Contents(), idle.Contents()
		p.must(errors.Join(p.demote(&adminv1.DemoteRequest{}), p.demote(&adminv1.DemoteRequest{Cancel: true})))
		busy.Want(want)

		seen := busy.Must(&mvcc.Delete{Span: mvcc.Span{Key: []byte("k"), End: []byte("l")}}).Revision // it only begins
		want.KVs = want.KVs[1100:]
		p.catchUp()
		if _, err := p.b.etcd("idle").Try(&mvcc.ListLeases{}); err == nil {
			p.Error("the standby serves a namespace")
		}
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{})))
		p.b.etcd("default").WantRaised(want, seen)
		seenIdle := p.b.etcd("idle").WantRaised(wantIdle, wantIdle.Revision)
		seen = p.b.etcd("default").Put("later", "")
		want = p.b.etcd("default").Contents()

		back := p.failBack()
		back.etcd("default").WantRaised(want, seen)
		back.etcd("idle").WantRaised(wantIdle, seenIdle)
	})
}

func TestNS7_AStandbyRemembersTheNamespacesThatItSawRemoved(t *testing.T) {
	inPair(t, func(p *pair) {
		p.a.etcd("default").Put("k", "old")
		p.connect()
		seen := p.a.etcd("default").Put("k", "last")
		p.must(errorOf(p.a.kv().Delete(p.Context(), string(database.NamespaceKey("default")))))
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{})))
		p.b.etcd("default").Must(&mvcc.Create{})
		p.b.etcd("default").WantRaised(nodetest.NamespaceContents{}, seen)
	})
}
