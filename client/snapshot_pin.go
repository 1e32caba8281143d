package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file keeps a read with the only node that has its snapshot (RG7, docs/design/snapshots.md).

const (
	// A consistent scan waits between minScanSilence and maxScanSilence for a silent node, as its deadline
	// allows. A node that has heard nothing for the latter has dropped the snapshot.
	minScanSilence = 8 * time.Second
	maxScanSilence = time.Minute
	// recoveryTime is what a scan needs after a stall, to connect again or to find that its keys have changed.
	recoveryTime = 2 * time.Second
	// viewSilenceTimeout is shorter, because a View can simply run again.
	viewSilenceTimeout = 2 * time.Second
	// maxSubstituteWait bounds a search for substitutes during which the node is not asked.
	maxSubstituteWait = 2 * time.Second
	lossCheckEvery    = 50 * time.Millisecond
)

var errLeftNode = kverr.New(kverr.Unavailable, "the node that has the snapshot does not respond")

// snapshotLoss says why a read has had to do without a node's snapshot.
type snapshotLoss struct {
	reason string
	// silent says that the node did not respond, so it may still have the snapshot.
	silent bool
}

// pin ties a read to a node until the next response. The read may leave in two ways: for substitutes,
// which are newer snapshots on other nodes in which its keys are unchanged, or because the snapshot is lost.
type pin struct {
	node       *conn
	began      instant
	maxSilence time.Duration // 0 waits for as long as the caller does
	search     opening       // of the substitutes

	failures   int
	changed    bool // so there are no substitutes
	substitute *moment
	loss       *snapshotLoss
}

func newPin(node *conn, maxSilence time.Duration, search opening) *pin {
	search.avoid = []*conn{node}
	return &pin{node: node, began: node.client.now(), maxSilence: maxSilence, search: search}
}

// released reports whether the read should leave the node.
func (p *pin) released() bool { return p.substitute != nil || p.loss != nil }

// watch calls cancel if the read should leave the node during an attempt, or if a pin without a limit of
// its own has waited for timeout in vain. The attempt continues during the search for substitutes, because it may be all that keeps the
// snapshot open. The caller must pass the attempt's error through stop before it uses the pin again.
func (p *pin) watch(ctx context.Context, timeout time.Duration, cancel context.CancelCauseFunc) (stop func(error) error) {
	c := p.node.client
	ctx, end := context.WithCancel(ctx)
	var once sync.Once
	var searching sync.WaitGroup
	canceled := false
	search := func() {
		canceled = p.awaitRelease(ctx, timeout)
		if canceled {
			cancel(nil)
		}
	}
	troubled := func() {
		if p.node.grade(c.now()) >= health.Suspect {
			once.Do(func() { searching.Go(search) })
		}
	}
	stopWaiting := p.node.health.Await(c.now(), troubled)
	troubled()
	return func(err error) error {
		stopWaiting(err == nil)
		once.Do(func() {}) // no search begins after this
		end()
		searching.Wait()
		if canceled && err != nil {
			return kverr.New(kverr.Unavailable, "%w: %w", errLeftNode, p.node.trouble())
		}
		return err
	}
}

// awaitRelease returns false if ctx has ended first.
func (p *pin) awaitRelease(ctx context.Context, timeout time.Duration) bool {
	for p.findSubstitute(ctx); ctx.Err() == nil; p.findSubstitute(ctx) {
		p.noteLoss()
		if p.released() || p.maxSilence == 0 && timeout > 0 && p.node.client.now()-p.began >= timeout {
			return true
		}
		_ = clock.Sleep(ctx, lossCheckEvery) // the loop checks ctx
	}
	return false
}

// afterFailure decides whether the read still has to stay with the node.
func (p *pin) afterFailure(ctx context.Context, kind kverr.Kind) {
	if p.released() || kind == kverr.Overloaded || rules[kind].next == stepGiveUp {
		return
	}
	p.noteLoss()
	p.failures++
	if p.failures > 1 || !p.node.healthy(p.node.client.now()) { // a healthy node has only ended an old or idle stream
		p.findSubstitute(ctx)
	}
}

// findSubstitute ignores errors, because the node itself may still answer.
func (p *pin) findSubstitute(ctx context.Context) {
	if p.changed || p.released() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxSubstituteWait)
	defer cancel()
	var err error
	p.substitute, err = p.search.try(ctx)
	p.changed = errors.Is(err, errRangeChanged)
}

func (p *pin) noteLoss() {
	silence := p.node.client.now() - p.began
	switch {
	case p.released():
	case p.node.refusedSince(p.began):
		p.loss = &snapshotLoss{reason: fmt.Sprintf("the node at %s, which had the snapshot, has stopped", p.node.endpoint)}
	case p.node.inPhase(phaseClosed):
		p.loss = lostWithNode
	case p.maxSilence > 0 && silence >= p.maxSilence:
		reason := fmt.Sprintf("the node at %s, which has the snapshot, has not responded for %v", p.node.endpoint, silence.Round(100*time.Millisecond))
		p.loss = &snapshotLoss{reason: reason, silent: true}
	}
}

var lostWithNode = &snapshotLoss{reason: "the node that had the snapshot has left the cluster"}

// lossAt takes what a node has said about a snapshot.
func lossAt(node *conn, problem string) *snapshotLoss {
	return &snapshotLoss{reason: fmt.Sprintf("the node at %s does not have the snapshot: %s", node.endpoint, problem)}
}
