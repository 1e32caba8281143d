package power

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/tests/consumer"
)

// replayTimeout bounds a watch that catches up.
const replayTimeout = 10 * time.Minute

// checkHistory lets a consumer catch up, and demands that it has all acknowledged writes.
func (x *run) checkHistory(c *consumer.Consumer) []finding {
	ctx, cancel := context.WithTimeout(x.t.Context(), replayTimeout)
	defer cancel()
	err := c.CatchUp(ctx, x.load.clients[0])
	if err := errors.Join(err, c.Check(x.changes)); err != nil {
		return []finding{{text: fmt.Sprint("the history has a gap: ", err)}}
	}
	return nil
}

// replay checks that later cuts have not changed the history from before earlier ones.
func (x *run) replay() {
	again := consumer.From(x.first)
	for _, f := range x.checkHistory(again) {
		x.t.Error("in the end,", f.text)
	}
	if err := again.Received.Equal(x.consumer.Received); err != nil {
		x.t.Errorf("the replay differs from what was watched after each cut: %v", err)
	}
	x.t.Logf("replayed %d changes, of which %d were acknowledged", again.Received.Len(), x.changes.Len())
}

// change returns what a watch shows of an acknowledged effect.
func (e effect) change() consumer.Change {
	switch e.kind {
	case remove:
		return consumer.Delete(e.version)
	case add:
		return consumer.Put(e.version, strconv.AppendInt(nil, e.sum, 10))
	}
	return consumer.Put(e.version, e.stored)
}
