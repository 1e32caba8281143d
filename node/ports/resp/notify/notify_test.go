package notify

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

func TestWhichSubscriptionsGetNotifications(t *testing.T) {
	for _, tc := range []struct {
		kind              pubsub.Kind
		name              string
		classes           Classes
		concerns, starves bool
	}{
		{pubsub.Channel, "news", "", false, false},
		{pubsub.Channel, "__key", "", false, false},
		{pubsub.ShardChannel, "__keyevent@0__:del", "", false, false},
		{pubsub.Pattern, "n*", "", false, false},
		{pubsub.Pattern, "*", "", true, false},
		{pubsub.Pattern, `\__key?vent@0__:del`, "gE", true, false},
		{pubsub.Pattern, "__key*__:*", "", true, true},
		{pubsub.Pattern, "__key*__:*", "KE", true, true},
		{pubsub.Pattern, "__key*__:*", "xK", true, false},
		{pubsub.Pattern, "__keyevent@*__:expired", "xE", true, false},
		{pubsub.Pattern, "__keyevent@*__:expired", "gE", true, true},
		{pubsub.Channel, "__keyevent@15__:del", "gE", true, false},
		{pubsub.Channel, "__keyevent@0__:set", "gxKE", true, true},
		{pubsub.Channel, "__keyspace@0__:k", "gxE", true, true},
	} {
		topic := pubsub.Topic{Kind: tc.kind, Name: tc.name}
		if concerns, starves := Concerns(topic), tc.classes.Starves(topic); concerns != tc.concerns || starves != tc.starves {
			t.Errorf("%+v: it concerns them: %t, and starves: %t", tc, concerns, starves)
		}
	}
}

func TestKN1_AGapDropsEveryListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := make(chan error)
		n := New(Options{
			Classes: func() Classes { return "xE" }, Logger: slog.New(slog.DiscardHandler),
			Watch: func(ctx context.Context, _ ...client.WatchOption) iter.Seq2[client.Changes, error] {
				return func(yield func(client.Changes, error) bool) {
					yield(client.Changes{Kind: client.Progress}, nil)
					select {
					case err := <-failures:
						yield(client.Changes{}, err)
					case <-ctx.Done():
					}
				}
			},
		})
		defer n.Close()
		for _, failure := range []error{client.ErrCompacted, client.ErrUnavailable} { // the second has no position to resume from
			var reasons [2]error
			for i := range reasons {
				defer n.Listen(func(reason error) { reasons[i] = reason }).Close()
			}
			if err := n.Await(t.Context()); err != nil {
				t.Fatal(err)
			}
			failures <- failure
			synctest.Wait()
			if !errors.Is(reasons[0], failure) || !errors.Is(reasons[1], failure) {
				t.Fatalf("after %v, the listeners were dropped with %v", failure, reasons)
			}
		}
	})
}
