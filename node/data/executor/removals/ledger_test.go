package removals

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/collection"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func command(name string, args ...string) *kvv1.Operation {
	var encoded [][]byte
	for _, arg := range args {
		encoded = append(encoded, []byte(arg))
	}
	c := collection.NewCommand(name, encoded...)
	return &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte("k"), Value: c.Encode()}
}

func alone() *Ledger { return New(func() []peerv1.RemovalsClient { return nil }) }

func pop(l *Ledger, element string) {
	l.Note("ann", command("rpop"), &kvv1.Answer{Value: collection.Reply{Kind: collection.KindBulk, Text: []byte(element)}.Encode()})
}

func pays(t *testing.T, l *Ledger, user string, op *kvv1.Operation) bool {
	return l.Claim(t.Context(), user, []*kvv1.Operation{op})[0]
}

func TestAD8_WhatAPopPaysFor(t *testing.T) {
	const celery, sidekiq = `{"body":"x","properties":{"delivery_tag":"a1"}}`, `{"args":[],"jid":"b1"}`
	for name, c := range map[string]struct {
		popped, user, saved string
		paid                bool
	}{
		"the element":        {"job", "ann", "job", true},
		"another element":    {"job", "ann", "other", false},
		"another user":       {"job", "bob", "job", false},
		"a wrapped job":      {celery, "ann", `[{"body": "x", "properties": {"delivery_tag": "a1"}}, "", "celery"]`, true},
		"a similar job":      {celery, "ann", strings.Replace(celery, "a1", "a2", 1), false},
		"a changed job":      {sidekiq, "ann", `{"args":[],"jid":"b1","enqueued_at":1}`, true},
		"a much larger copy": {sidekiq, "ann", sidekiq + strings.Repeat("x", allowance), false},
	} {
		l := alone()
		pop(l, c.popped)
		if got := pays(t, l, c.user, command("lpush", c.saved)); got != c.paid {
			t.Errorf("%s: got %v", name, got)
		}
		if left := pays(t, l, "ann", command("lpush", c.popped)); left == c.paid {
			t.Errorf("%s: whether the pop still pays is %v", name, left)
		}
	}
}

func TestAD8_AnAbsentMemberPaysForNothing(t *testing.T) {
	l := alone()
	l.Note("ann", command("zrem", "job"), &kvv1.Answer{Value: collection.Reply{Kind: collection.KindInt}.Encode()})
	if pays(t, l, "ann", command("lpush", "job")) {
		t.Error("it has paid")
	}
}

func TestRemovalsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := alone()
		pop(l, "old")
		time.Sleep(2 * generationTime)
		if pays(t, l, "ann", command("lpush", "old")) {
			t.Error("an old removal has paid")
		}
		for i := range 2*generationElements + 1 {
			pop(l, fmt.Sprint(i))
		}
		if pays(t, l, "ann", command("lpush", "0")) || !pays(t, l, "ann", command("lpush", fmt.Sprint(generationElements))) {
			t.Error("the ledger does not keep exactly the last two generations")
		}
	})
}
