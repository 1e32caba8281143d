package engine

import (
	"cmp"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file batches the reads of shards that have no replica on this node. A view takes what it has not fetched
// for absent and continues. That run is discarded, and all that it has asked for is fetched in one round. The
// number of rounds then depends on how deeply reads depend on each other, and not on how many there are (docs/design/scripts.md).

const (
	// Guessing begins once a group can expect so many round trips.
	minRemoteReads = 8
	// It ends after a dry run with fewer than minGuesses, or after maxDryRuns.
	minGuesses = 4
	maxDryRuns = 6
	// Guesses can keep a loop from ending, so a dry run is cut short after firstGuesses. That does not count
	// toward maxDryRuns, and the next one may make guessGrowth times as many.
	firstGuesses = 1024
	guessGrowth  = 16
	// maxFetch is how many reads share the timeout of one call.
	maxFetch = 4096
	// These are about the memory of an answer and of its place in a map, without key and value.
	answerBytes, placeBytes = 288, 64
)

// absent is the guess for a key. It is never modified.
var absent = &kvv1.Answer{}

// errCutShort ends a dry run. No client gets it.
var errCutShort = &kvv1.Error{Kind: kvv1.ErrorKind_ERROR_KIND_OVERLOADED, Message: "the dry run has guessed enough"}

type readID struct{ key, command string }

func idOf(op *kvv1.Operation) readID { return readID{string(op.Key), string(op.Value)} }

// dryRuns is what the dry runs before one real run have found.
type dryRuns struct {
	guesses      []*kvv1.Operation // of the current run
	maxGuesses   int               // 0 stands for firstGuesses
	cutShort     bool
	fetched      map[readID]*kvv1.Answer
	fetchedBytes int
	roundTrips   int
	count        int
	over         bool
}

// isDry reports whether the current run has seen a guess, so that nothing may follow from it (LR4).
func (g *group) isDry() bool { return len(g.dry.guesses) > 0 }

// isRemote reports whether a read takes a round trip.
func (g *group) isRemote(op *kvv1.Operation) bool {
	return g.reader.confirmsEach || !g.isNear(shardOf(g.executor.Map(), op.Key))
}

func (g *group) mayRead(op *kvv1.Operation) bool {
	return g.executor.Permits(g.ctx, [][]byte{op.Key}, false)
}

// guess reports whether the view is to continue without a read. The answers of a snapshot serve only one run.
func (g *group) guess(op *kvv1.Operation) bool {
	if g.isDry() && !g.mayRead(op) { // the real run may never ask for it, so it must not be audited
		return true
	}
	if g.dry.over || g.snapshot != nil || !g.isRemote(op) || g.dry.fetched[idOf(op)] != nil {
		return false
	}
	if (g.dry.roundTrips+1)*g.commands < minRemoteReads || !g.mayRead(op) {
		return false
	}
	if len(g.dry.guesses) == cmp.Or(g.dry.maxGuesses, firstGuesses) {
		g.dry.cutShort = true
		return false
	}
	g.dry.guesses = append(g.dry.guesses, op)
	return true
}

// readLazily answers the reads that a view makes while its commands run.
func (g *group) readLazily(ops []*kvv1.Operation) []*kvv1.Answer {
	if !g.isDry() && !slices.ContainsFunc(ops, g.isRemote) {
		return g.read(ops)
	}
	answers := make([]*kvv1.Answer, len(ops))
	for i, op := range ops {
		answers[i] = g.dry.fetched[idOf(op)]
		switch {
		case kvop.IsCommand(op): // the view itself guesses elements
		case answers[i] != nil: // the view has charged for it too
			g.memory.Adjust(-answerBytes)
		case g.guess(op):
			answers[i] = absent
		}
	}
	if g.dry.cutShort {
		return slices.Repeat([]*kvv1.Answer{{Error: errCutShort}}, len(ops))
	}
	fillIn(answers, ops, nil, g.fetch)
	return answers
}

// fetch reads, and keeps the answers of other nodes for the next run.
func (g *group) fetch(ops []*kvv1.Operation) []*kvv1.Answer {
	d, answers := &g.dry, g.read(ops)
	if d.over {
		return answers
	}
	if d.fetched == nil {
		d.fetched = make(map[readID]*kvv1.Answer)
	}
	d.roundTrips++
	for i, op := range ops {
		if answers[i].Error == nil && g.isRemote(op) {
			d.fetched[idOf(op)] = answers[i]
			d.fetchedBytes += answerBytes + placeBytes + len(op.Key) + len(op.Value) + kvserver.ValueBytes(answers[i])
		}
	}
	return answers
}

// endDryRun fetches what the view has guessed. The next run starts from the same keys.
func (g *group) endDryRun() {
	d := &g.dry
	g.chargeOnly(g.answers, d.fetchedBytes)
	g.fetchAhead(d.guesses)
	if d.cutShort {
		d.maxGuesses, d.cutShort = guessGrowth*len(d.guesses), false
	} else {
		d.count++
	}
	keepsOthersWaiting := g.alone == nil && time.Since(g.runBegan) > groupTimeout/2
	d.over = len(d.guesses) < minGuesses || d.count == maxDryRuns || keepsOthersWaiting
	d.guesses = nil
	g.chargeOnly(g.answers, d.fetchedBytes)
}

// fetchUndeclared fetches the keys that a command has found in its last run. That shortens the next one, for
// which other writers wait.
func (g *group) fetchUndeclared(last *command.View) {
	if g.alone == nil {
		return
	}
	var ops []*kvv1.Operation
	keys, _ := last.Loaded()
	for _, key := range keys[len(g.keys):] {
		if op := command.Load(key); g.isRemote(op) {
			ops = append(ops, op)
		}
	}
	g.fetchAhead(ops)
}

// fetchAhead keeps nothing if a read is refused. The real run reports that, if it needs the key.
func (g *group) fetchAhead(all []*kvv1.Operation) {
	for ops := range slices.Chunk(all, maxFetch) {
		if slices.ContainsFunc(g.fetch(ops), command.Refused) {
			g.dry = dryRuns{}
			return
		}
	}
}
