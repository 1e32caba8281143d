package kvtest

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/collection"
)

// endsAt returns the token of the error that a collection causes.
func (p pulled) endsAt(t *testing.T, key string) client.Token {
	t.Helper()
	ch, err, _ := p()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != client.ErrWrongType || e.Key != key {
		t.Fatalf("got %v and %v, want ErrWrongType for %s", ch.Kind, err, key)
	}
	return ch.Token
}

func TestAHashIsNotAString(t *testing.T) {
	s := NewServer(t)
	ctx, c := within(t), s.Client()
	s.SetHashField("h", "a", "1")
	s.SetHashField("h", "b", "2")
	want(t, "Get fails", errors.Is(errorOf(c.Get(ctx, "h")), client.ErrWrongType), true)
	item := must[client.Item](t)(c.Get(ctx, "h", client.AnyType()))
	want(t, "with AnyType", *item.Collection, client.Collection{Type: "hash", Elements: 2})
}

func TestP6_AWatchResumesAfterACollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t)
		c, keys := s.Client(), prefixes("{t}")
		watch := established(t, c, keys)
		wantOnly := func(event string) client.Token {
			t.Helper()
			changes := watch.next(t, client.ChangeSet)
			events := changes.Events
			want(t, "events", len(events), 1)
			want(t, "the event", describe(events[0]), event)
			return changes.Token
		}
		put(t, c, "{t}before", "1")
		s.SetHashField("{t}hash", "f", "v")
		push := clienthooks.CommandOp("{t}list", collection.NewCommand("rpush", []byte("x")).Encode()).(client.Op)
		must[client.TxnResult](t)(c.Batch(t.Context(), push, client.OpPut("{t}beside", []byte("2"))))
		want(t, "the delete", errorOf(c.Delete(t.Context(), "{t}hash")), nil)

		wantOnly("put {t}before=1")
		watch = pull(t, c, keys, client.From(watch.endsAt(t, "{t}hash")))
		watch = pull(t, c, keys, client.From(wantOnly("put {t}beside=2"))) // this token must not skip the error
		wantOnly("put {t}beside=2")
		watch = pull(t, c, keys, client.From(watch.endsAt(t, "{t}list")))
		wantOnly("delete {t}hash")
	})
}

func TestP6_AWatchResumesAfterAResetWithACollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t, WithWatchHistory(1))
		c, keys := s.Client(), prefixes("{t}")
		put(t, c, "{t}a", "1")
		start := pull(t, c, keys).next(t, client.Progress).Token
		s.SetHashField("{t}hash", "f", "v")
		put(t, c, "{t}z", "2")

		watch := pull(t, c, keys, client.From(start), client.WithResync())
		reset := watch.next(t, client.Reset)
		want(t, "the kind", reset.Kind.String(), "reset")
		want(t, "the Reset has both strings", reset.Last && len(reset.Items) == 2, true)
		watch = pull(t, c, keys, client.From(watch.endsAt(t, "{t}hash")), client.WithResync())
		put(t, c, "{t}later", "3")
		want(t, "the next event", describe(watch.next(t, client.ChangeSet).Events[0]), "put {t}later=3")
	})
}
