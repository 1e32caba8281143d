package sentinel

import (
	"slices"
	"testing"
	"time"
)

// actAsPrimary sets the role of all nodes, and waits for some time.
func (w *world) actAsPrimary(primary bool, wait time.Duration) {
	w.do(func() { w.notPrimary = !primary })
	time.Sleep(wait)
}

func (n *node) wantAnnouncedOnce(name string) {
	n.t.Helper()
	events := slices.Clone(n.seen().events)
	want := name + " " + n.masterOf(name) + " " + n.masterOf(name)
	if got := slices.DeleteFunc(events, func(e string) bool { return e != want }); len(got) != 1 {
		n.t.Errorf("%s announced %q, want %q once", n.address, n.seen().events, want)
	}
}

func TestSE4_AFormerPrimaryDisconnectsOnceAndAnnouncesNothing(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		w.settled(a, b, c)
		w.actAsPrimary(false, 3*time.Second)
		if b.seen().abandoned != 1 || b.masters() != "" {
			w.t.Errorf("b disconnected %d times, and names %q", b.seen().abandoned, b.masters())
		}
		a.kill()
		time.Sleep(time.Minute)
		if got := b.seen(); got.abandoned != 1 || len(got.events) > 0 {
			w.t.Errorf("b disconnected %d times, and announced %q", got.abandoned, got.events)
		}
		w.actAsPrimary(true, time.Minute)
		c.wantAnnouncedOnce("7")
	})
}

func TestSE4_APromotionIsAnnounced(t *testing.T) {
	for name, client := range map[string]func(*node){
		"jobs":      func(n *node) { n.masterOf("jobs") },
		DefaultName: func(n *node) { n.monitor.Subscribed() },
	} {
		withNodes(t, func(w *world, a, b, _ *node) {
			w.actAsPrimary(false, 0)
			client(a)
			time.Sleep(time.Minute)
			if b.monitor.Active() {
				w.t.Error("the nodes of a standby exchange masters")
			}
			w.actAsPrimary(true, 2*time.Second)
			a.wantAnnouncedOnce(name)
			if got := a.seen(); got.abandoned+got.resubscribed > 0 {
				w.t.Error("the new primary disconnected clients")
			}
		})
	}
}

func TestSE4_ConnectionsStayWithoutSentinelOrAfterABriefChange(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		w.actAsPrimary(false, time.Minute)
		w.actAsPrimary(true, 0)
		w.settled(a, b, c)
		time.Sleep(checkInterval / 2)
		w.actAsPrimary(false, checkInterval)
		w.actAsPrimary(true, time.Minute)
		if a.seen().abandoned > 0 {
			w.t.Error("the clients were disconnected")
		}
	})
}

func TestSE4_OnlyAPromotionThatIsKnownToBeRealIsAnnounced(t *testing.T) {
	for _, purpose := range []Purpose{Rehearsal, Unknown} {
		withNodes(t, func(w *world, a, b, c *node) {
			w.do(func() { w.purpose = &purpose })
			w.actAsPrimary(false, 0)
			a.monitor.Subscribed()
			w.actAsPrimary(true, time.Minute)
			if a.monitor.Active() {
				w.t.Error("a subscriber has activated the monitor")
			}
			w.settled(a, b, c)
			time.Sleep(time.Minute)
			if events := a.seen().events; len(events) > 0 {
				w.t.Errorf("announced %q", events)
			}
			if purpose == Unknown {
				w.do(func() { w.purpose = nil })
				time.Sleep(2 * checkInterval)
				a.wantAnnouncedOnce(DefaultName)
			}
		})
	}
}
