package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/atomicfile"
	"github.com/ringfort/ringfort/internal/fanout"
)

// This file says how nodes are stopped and restarted.

// StopGrace is how long Stop and Down wait for a node's graceful stop before
// they kill it.
const StopGrace = 20 * time.Second

// What became of a node that was to stop.
const (
	OutcomeStopped    = "stopped"
	OutcomeKilled     = "killed" // it did not stop within StopGrace
	OutcomeNotRunning = "was not running"
)

// StopReport is what became of one node.
type StopReport struct {
	Name    string        `json:"name"`
	Outcome string        `json:"outcome"` // one of the above
	Took    time.Duration `json:"-"`
}

// Stop ends nodes gracefully with SIGTERM, all at the same time, and kills
// those that do not follow within StopGrace. Paused nodes are resumed for it.
// With no name it stops all.
func (c *Cluster) Stop(ctx context.Context, names ...string) ([]StopReport, error) {
	unlock, err := c.lockExisting(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	return c.stop(ctx, names)
}

// Down stops all nodes. With wipe it also removes everything that the cluster
// wrote into its directory, and the directory if nothing else is in it.
func (c *Cluster) Down(ctx context.Context, wipe bool) ([]StopReport, error) {
	unlock, err := c.lockExisting(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	reports, err := c.stop(ctx, nil)
	if err != nil || !wipe {
		return reports, err
	}
	return reports, c.wipe()
}

// Restart starts the nodes again, after a graceful stop of those that run, and
// returns when they answer. Only Binary, NodeFlags, FirstPort, Readdress and Note of
// cfg are used.
func (c *Cluster) Restart(ctx context.Context, cfg Config, names ...string) error {
	unlock, err := c.lockExisting(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := c.stop(ctx, names); err != nil {
		return err
	}
	cfg.Nodes = 0
	st, err := c.loadOrNew(cfg)
	if err != nil {
		return err
	}
	nodes, err := c.choose(st, names)
	if err != nil {
		return err
	}
	return c.start(ctx, st, nodes, cfg)
}

// RollingRestart restarts the nodes one after the other, each when all shards
// have leaders and the other nodes have caught up, so that the cluster serves all the
// while. Those that do not run are started first, all at once. Only Binary, NodeFlags,
// FirstPort and Note of cfg are used.
//
// A node that does not come back does not keep the others from their turns while the
// cluster can serve without both; when it cannot, those that are left are not
// touched. The error consists of *NodeError (see NodeErrors), one for each node that
// was not restarted or did not come back, ErrLeftAlone for the untouched; or it is
// that of an argument.
func (c *Cluster) RollingRestart(ctx context.Context, cfg Config, names ...string) error {
	_, nodes, err := c.loadChosen(names)
	if err != nil {
		return err
	}
	var down []string
	var turns [][]string
	for _, n := range nodes {
		if n.Process.look() == gone {
			down = append(down, n.Name)
		} else {
			turns = append(turns, []string{n.Name})
		}
	}
	if len(down) > 0 {
		turns = append([][]string{down}, turns...)
	}
	var failed error
	for i, turn := range turns {
		// One that hangs must not use up the time of those after it.
		turnCtx, cancel := shareTime(ctx, len(turns)-i)
		if i > 0 || len(down) == 0 {
			if err := c.awaitTurn(turnCtx, turn[0], failedNames(failed)); err != nil {
				cancel()
				return errors.Join(failed, leftAlone(turns[i:], err))
			}
		}
		cancel()
		turnCtx, cancel = shareTime(ctx, len(turns)-i)
		own := perNode(turn, c.Restart(turnCtx, cfg, turn...))
		cancel()
		failed = errors.Join(failed, own)
		turnCtx, cancel = shareTime(ctx, len(turns)-i)
		err := c.awaitServing(turnCtx, failedNames(failed))
		cancel()
		if err == nil {
			continue
		}
		if own == nil {
			failed = errors.Join(failed, perNode(turn, fmt.Errorf("after restart %d of %d: %w", i+1, len(turns), err)))
		}
		return errors.Join(failed, leftAlone(turns[i+1:], err))
	}
	return failed
}

// leftAlone is the error of the nodes whose turns do not come.
func leftAlone(turns [][]string, why error) error {
	return perNode(slices.Concat(turns...), fmt.Errorf("%w: %w", ErrLeftAlone, why))
}

// shareTime is ctx with the time that the first of n equal pieces of work may take.
func shareTime(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	end, bounded := ctx.Deadline()
	if !bounded {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(end)/time.Duration(n))
}

// perNode turns an error into one *NodeError for each node that it concerns: those that
// it says have died, or all. Nil for nil.
func perNode(nodes []string, err error) error {
	if err == nil {
		return nil
	}
	died, named := allOf[*StartError](err), NodeErrors(err)
	var all error
	for _, name := range nodes {
		if i := slices.IndexFunc(named, func(e *NodeError) bool { return e.Node == name }); i >= 0 {
			all = errors.Join(all, named[i]) // it names the node already
			continue
		}
		switch i := slices.IndexFunc(died, func(e *StartError) bool { return e.Node == name }); {
		case i >= 0:
			all = errors.Join(all, &NodeError{Node: name, Err: died[i]})
		case len(died) == 0:
			all = errors.Join(all, &NodeError{Node: name, Err: err})
		}
	}
	return all
}

// lockExisting takes the lock only where a cluster is: the lock file must not
// be the first thing in a directory that was named by mistake.
func (c *Cluster) lockExisting(ctx context.Context) (unlock func(), err error) {
	if _, err := c.load(); err != nil {
		return nil, err
	}
	return c.lock(ctx)
}

// stop is Stop under the directory's lock.
func (c *Cluster) stop(ctx context.Context, names []string) ([]StopReport, error) {
	st, nodes, err := c.loadChosen(names)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Process.look() == gone {
			c.adopt(n)
		}
	}
	reports, failed := fanout.Try(fanout.AtOnce, nodes, func(n *nodeState) (StopReport, error) { return n.stop(ctx, StopGrace) })
	for i, n := range nodes {
		if failed[i] == nil {
			n.Process, n.Stopped = process{}, true
		}
	}
	return reports, errors.Join(errors.Join(failed...), c.save(st))
}

func (n *nodeState) stop(ctx context.Context, grace time.Duration) (StopReport, error) {
	began := time.Now()
	report := StopReport{Name: n.Name, Outcome: OutcomeNotRunning}
	err := n.Process.signal(sigStop)
	if errors.Is(err, ErrNotRunning) {
		n.Process.reap()
		return report, nil
	}
	if err == nil {
		// A paused process acts on SIGTERM only once it runs again.
		err = n.Process.signal(sigResume)
	}
	if err != nil && !errors.Is(err, ErrNotRunning) {
		return report, fmt.Errorf("stop %s: %w", n.Name, err)
	}
	report.Outcome = OutcomeStopped
	graceCtx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if err := n.await(graceCtx, gone); err != nil {
		if ctx.Err() != nil {
			return report, err
		}
		report.Outcome = OutcomeKilled
		if err := n.Process.signal(sigKill); err != nil && !errors.Is(err, ErrNotRunning) {
			return report, fmt.Errorf("kill %s: %w", n.Name, err)
		}
		if err := n.await(ctx, gone); err != nil {
			return report, err
		}
	}
	report.Took = time.Since(began)
	return report, nil
}

// wipe removes what the cluster wrote and nothing else: the directory may have
// been named by mistake.
func (c *Cluster) wipe() error {
	st, err := c.load()
	if err != nil {
		return err
	}
	for _, n := range st.Nodes {
		if err := os.RemoveAll(filepath.Dir(c.LogPath(n.Name))); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(c.certsDir()); err != nil {
		return err
	}
	for _, path := range []string{c.statePath(), filepath.Join(c.dir, "lock")} {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !atomicfile.IsLeftover(e.Name(), c.statePath()) {
			return nil
		}
		if err := os.Remove(filepath.Join(c.dir, e.Name())); err != nil {
			return err
		}
	}
	return os.Remove(c.dir)
}
