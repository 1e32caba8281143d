package node

import (
	"context"
	"errors"
	"time"
)

// handOverFraction: handing leaderships over may take one half of the stop's time; the
// rest is for answering what is in progress.
const handOverFraction = 2

// snapshotShare is the part of the stop's time in which readers may finish their snapshots.
const snapshotShare = 0.8

// lateHandOverFraction is for the leaderships that the node has won while it waited for readers.
const lateHandOverFraction = 10

// leaveTimeout bounds how long gossip tells the others that this node stops.
const leaveTimeout = time.Second

// stop does the steps of the package comment in order. It always goes to the end;
// the error joins what went wrong.
func (n *Node) stop(crash bool) error {
	grace, cancel := context.WithTimeout(context.Background(), n.cfg.StopTimeout)
	defer cancel()
	n.crashed = crash
	n.agent.BeginStop()
	n.guard.Users().Drain()
	n.log.Info("stopping", "grace", n.cfg.StopTimeout, "crash", crash)
	if crash {
		now, cancel := context.WithCancel(grace)
		cancel()
		_ = n.kv.Close(now) // it says that it cut everybody off
		_ = n.ports.Shutdown(now)
	} else {
		n.stopClients(grace)
	}
	err := n.closers.unwind(grace)
	n.log.Info("stopped")
	return err
}

// stopClients is the graceful part: steps 1 to 3.
func (n *Node) stopClients(grace context.Context) {
	n.health.Shutdown()
	n.Store().Ephemeral().Suspend()
	n.ports.LeaseTimers().Suspend()
	readersDone := make(chan struct{})
	go func() {
		defer close(readersDone)
		n.awaitReaders(grace)
		n.kv.GoingAway() // a client reads nothing more from a node that has said this
	}()

	handOver, cancel := context.WithTimeout(grace, n.cfg.StopTimeout/handOverFraction)
	defer cancel()
	n.ports.Resign(handOver)
	n.Store().HandOver(handOver)
	select {
	case <-readersDone:
	default:
		<-readersDone
		again, cancel := context.WithTimeout(grace, n.cfg.StopTimeout/lateHandOverFraction)
		defer cancel()
		n.Store().HandOver(again)
	}

	// The ports come first, since their requests need the data server. Closing that by the same
	// deadline ends the requests that a shard still holds.
	cutOff := context.AfterFunc(grace, func() { _ = n.kv.Close(grace) }) // the call below reports it
	err := n.ports.Shutdown(grace)
	cutOff()
	if err = errors.Join(err, n.kv.Close(grace)); err != nil {
		n.log.Warn("disconnected clients whose requests did not finish in time", "error", err)
	}
}

// awaitReaders lets the snapshots that are being read finish, because no other node has them (RG10).
func (n *Node) awaitReaders(grace context.Context) {
	wait := time.Duration(snapshotShare * float64(n.cfg.StopTimeout))
	ctx, cancel := context.WithTimeout(grace, wait)
	defer cancel()
	if left := n.kv.DrainSnapshots(ctx); left > 0 {
		n.log.Warn("ending snapshots that are still being read; to give their readers more time, raise --stop-timeout", "snapshots", left, "waited", wait)
	}
}

func (n *Node) closeGossip(context.Context) error {
	if !n.crashed {
		// Where all nodes stop at once nobody is left to hear it.
		if err := n.gossip.Leave(leaveTimeout); err != nil {
			n.log.Warn("no node acknowledged that this node is leaving; the others will consider it failed until it restarts", "err", err)
		}
	}
	return n.gossip.Close()
}
