package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/testing/faults"
)

// How long things may take that are no faults: a request to a node's admin listener,
// and a node's start.
const (
	askTimeout   = 2 * time.Second
	startTimeout = time.Minute
)

// processes is the nodes of the run and what is wrong with each. Several sequences of
// faults use it at once: a node runs when none of them keeps it down, and has the
// faults of all of them.
type processes struct {
	cluster *local.Cluster
	web     *http.Client // speaks to the admin listeners
	names   []string
	cfg     local.Config
	states  []nodeState

	mu        sync.Mutex // guards what follows and the states' wants
	next      int
	started   int                // processes started again
	listening []local.NodeStatus // as of the last start
}

type nodeState struct {
	life   sync.Mutex // held while the process is started or ended
	down   int        // faults that keep it down; guarded by life
	paused int        // faults that pause it; guarded by life
	wants  map[int]want
	push   sync.Mutex // held while the faults are put, so that the last ones win
}

// want is what one fault wants of a node.
type want struct {
	set   faults.Set
	links map[int]faults.Link // by node
}

func newProcesses(c *local.Cluster, cfg local.Config) (*processes, error) {
	names, err := c.Names()
	if err != nil {
		return nil, err
	}
	web, err := c.HTTP()
	if err != nil {
		return nil, err
	}
	n := &processes{cluster: c, web: web, names: names, cfg: cfg, states: make([]nodeState, len(names))}
	for i := range n.states {
		n.states[i].wants = make(map[int]want)
	}
	return n, n.noteAddresses()
}

// look is the process of one node.
func (n *processes) look(i int) (local.NodeStatus, error) {
	all, err := n.cluster.Processes()
	if err != nil {
		return local.NodeStatus{}, err
	}
	return all[i], nil
}

// kill ends nodes and keeps them down until as many calls of revive. It returns how
// many it ended.
func (n *processes) kill(ctx context.Context, which ...int) (killed int, err error) {
	var names []string
	for _, i := range which {
		s := &n.states[i]
		s.life.Lock()
		s.down++
		s.life.Unlock()
		names = append(names, n.names[i])
	}
	err = n.cluster.Kill(ctx, names...)
	failed := local.NodeErrors(err)
	for _, e := range failed {
		if !errors.Is(e, local.ErrNotRunning) {
			return 0, err
		}
	}
	if err != nil && len(failed) == 0 {
		return 0, err
	}
	return len(which) - len(failed), nil
}

// stop ends a node gracefully, or reports that it was not running.
func (n *processes) stop(ctx context.Context, i int) (stopped bool, err error) {
	s := &n.states[i]
	s.life.Lock()
	defer s.life.Unlock()
	s.down++
	reports, err := n.cluster.Stop(ctx, n.names[i])
	return err == nil && len(reports) == 1 && reports[0].Outcome != local.OutcomeNotRunning, err
}

// revive takes back one kill or stop of each node, and starts those that nothing else
// keeps down.
func (n *processes) revive(ctx context.Context, readdress bool, which ...int) error {
	for _, i := range which {
		s := &n.states[i]
		s.life.Lock()
		s.down--
		s.life.Unlock()
	}
	return n.ensure(ctx, readdress, which...)
}

// ensure starts those of the nodes that do not run and that nothing keeps down, be it
// that their processes have ended by themselves. They are started together: the
// cluster's directory is locked while nodes start.
func (n *processes) ensure(ctx context.Context, readdress bool, which ...int) error {
	which = slices.Sorted(slices.Values(which)) // the order of locks
	for _, i := range which {
		n.states[i].life.Lock()
		defer n.states[i].life.Unlock()
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		missing, err := n.missing(which)
		if err != nil || len(missing) == 0 {
			return err
		}
		cfg := n.cfg
		if readdress {
			cfg.Readdress = missing
		}
		err = n.cluster.Restart(ctx, cfg, missing...)
		if err == nil {
			n.mu.Lock()
			n.started += len(missing)
			n.mu.Unlock()
			break
		}
		// A disk that fails may end it at its start as well: it is started again as
		// long as there is time, and the fault's end will let it.
		if died := (*local.StartError)(nil); !errors.As(err, &died) || ctx.Err() != nil || !endedByFault(died.ExitCode) {
			return fmt.Errorf("start %v: %w", missing, err)
		}
	}
	if readdress { // links are named by addresses
		which = n.every()
	}
	n.publishAll(ctx, which)
	return n.noteAddresses()
}

// missing are the names of those that do not run and should.
func (n *processes) missing(which []int) (names []string, err error) {
	all, err := n.cluster.Processes()
	if err != nil {
		return nil, err
	}
	for _, i := range which {
		if n.states[i].down == 0 && !all[i].Running() {
			names = append(names, n.names[i])
		}
	}
	return names, nil
}

func (n *processes) every() []int {
	all := make([]int, len(n.states))
	for i := range all {
		all[i] = i
	}
	return all
}

// endedByFault are kvnode's exit codes for disks that fail or hang, and for failpoints.
func endedByFault(code int) bool { return code == 6 || code == 7 || code == faults.ExitCode }

// restart stops a node gracefully and starts it again, unless a fault keeps it down or
// still.
func (n *processes) restart(ctx context.Context, i int) (bool, error) {
	s := &n.states[i]
	s.life.Lock()
	busy := s.down > 0 || s.paused > 0
	s.life.Unlock()
	if busy {
		return false, nil
	}
	stopped, err := n.stop(ctx, i)
	return stopped, errors.Join(err, n.revive(ctx, false, i))
}

// pause stops a node in its tracks, until as many calls of resume.
func (n *processes) pause(ctx context.Context, i int) (bool, error) {
	s := &n.states[i]
	s.life.Lock()
	defer s.life.Unlock()
	s.paused++
	err := n.cluster.Pause(ctx, n.names[i])
	if errors.Is(err, local.ErrNotRunning) {
		return false, nil
	}
	return err == nil, err
}

func (n *processes) resume(ctx context.Context, i int) error {
	s := &n.states[i]
	s.life.Lock()
	s.paused--
	var err error
	if s.paused == 0 {
		err = n.cluster.Resume(ctx, n.names[i])
	}
	s.life.Unlock()
	if errors.Is(err, local.ErrNotRunning) || errors.Is(err, local.ErrNotPaused) {
		err = nil
	}
	n.publish(ctx, i) // it may have missed a change
	return err
}

// inject gives nodes faults until the function that it returns is called.
func (n *processes) inject(ctx context.Context, wants map[int]want) (heal func(ctx context.Context)) {
	n.mu.Lock()
	n.next++
	id := n.next
	for i, w := range wants {
		n.states[i].wants[id] = w
	}
	n.mu.Unlock()
	which := slices.Sorted(maps.Keys(wants))
	n.publishAll(ctx, which)
	return func(ctx context.Context) {
		n.mu.Lock()
		for i := range wants {
			delete(n.states[i].wants, id)
		}
		n.mu.Unlock()
		n.publishAll(ctx, which)
	}
}

func (n *processes) publishAll(ctx context.Context, which []int) {
	var all sync.WaitGroup
	for _, i := range which {
		all.Go(func() { n.publish(ctx, i) })
	}
	all.Wait()
}

// publish puts a node's faults. A node that does not answer gets them at its next
// start, or when it is resumed.
func (n *processes) publish(ctx context.Context, i int) {
	s := &n.states[i]
	s.push.Lock()
	defer s.push.Unlock()
	all, err := n.cluster.Processes()
	if err != nil || !all[i].Running() || all[i].AdminAddress == "" {
		return
	}
	peers := make([]faults.Peer, len(all))
	for j := range all {
		peers[j] = faults.Peer{Address: all[j].Address, Gossip: all[j].GossipAddress()}
	}
	n.mu.Lock()
	set := merge(s.wants, peers)
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// Whoever does not take it is paused, dying or gone, and is seen to elsewhere.
	_, _ = (&faults.Client{Admin: all[i].AdminAddress, HTTP: n.web}).Put(ctx, set)
}

// report asks a node what its faults did.
func (n *processes) report(ctx context.Context, i int) (*faults.Report, error) {
	p, err := n.look(i)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return (&faults.Client{Admin: p.AdminAddress, HTTP: n.web}).Report(ctx)
}

// merge is what a node gets of all that is wanted of it: holds add up, of delays and
// shares the larger one strikes, of disks that of the later fault.
func merge(wants map[int]want, peers []faults.Peer) faults.Set {
	var set faults.Set
	for _, id := range slices.Sorted(maps.Keys(wants)) {
		w := wants[id]
		if w.set.Disk != (faults.Disk{}) {
			set.Disk = w.set.Disk
		}
		set.Clock.OffsetMS += w.set.Clock.OffsetMS
		set.Clock.DriftPPM += w.set.Clock.DriftPPM
		set.Clock.RatePPM = cmp.Or(w.set.Clock.RatePPM, set.Clock.RatePPM) // a sum could exceed what leases assume
		set.StallApplyMS = max(set.StallApplyMS, w.set.StallApplyMS)
		set.BlockLog = set.BlockLog || w.set.BlockLog
		if w.set.CrashAt != "" {
			set.CrashAt = w.set.CrashAt
		}
		for peer, l := range w.links {
			for _, address := range []string{peers[peer].Address, peers[peer].Gossip} {
				if set.Links == nil {
					set.Links = make(map[string]faults.Link)
				}
				set.Links[address] = mergeLinks(set.Links[address], l)
			}
		}
	}
	return set
}

func mergeLinks(a, b faults.Link) faults.Link {
	a.HoldOut, a.HoldIn = a.HoldOut || b.HoldOut, a.HoldIn || b.HoldIn
	a.DelayMS, a.RateKiB = max(a.DelayMS, b.DelayMS), max(a.RateKiB, b.RateKiB)
	if b.DropPercent > a.DropPercent {
		a.DropPercent, a.DuplicatePercent, a.LatePercent, a.LateMS = b.DropPercent, b.DuplicatePercent, b.LatePercent, b.LateMS
	}
	return a
}

// healAll takes every fault back and gets every node running.
func (n *processes) healAll(ctx context.Context) error {
	n.mu.Lock()
	for i := range n.states {
		clear(n.states[i].wants)
	}
	n.mu.Unlock()
	n.publishAll(ctx, n.every())
	return n.ensure(ctx, false, n.every()...)
}
