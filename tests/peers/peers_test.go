package main

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestParseVariant(t *testing.T) {
	got, err := parseVariant("big=a/kvnode,shards=96,keys=10,reshard=1,--cache-size=1GiB")
	if want := (variant{"big", "a/kvnode", 96, 10, []string{"--cache-size=1GiB"}, 1}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, text := range []string{"kvnode", "=kvnode", "a=,shards=0,keys=1", "a=,nodes=3"} {
		if _, err := parseVariant(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestRatioIsTheMedianOfRounds(t *testing.T) {
	r := row{Rounds: []result{{PerSecond: 10}, {PerSecond: 20}, {PerSecond: 90}}}
	base := row{Rounds: []result{{PerSecond: 5}, {PerSecond: 40}, {PerSecond: 30}}}
	if got := r.ratio(base, perSecond); got != "2.00" {
		t.Errorf("got %s, want 2.00", got)
	}
}

// fake answers every get after 10 ms with its error.
type fake struct {
	store
	err error
}

func (f fake) connect(context.Context) (store, error) { return f, nil }
func (fake) pids() []int                              { return nil }
func (fake) stop()                                    {}
func (fake) close()                                   {}

func (f fake) get(ctx context.Context, _ string) error {
	return errors.Join(clock.Sleep(ctx, 10*time.Millisecond), f.err)
}

func TestOverloadAndFailureAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options{Rounds: 2, Duration: time.Second}
		fleet := []*contender{{keys: 1, system: fake{err: errors.New("broken")}}, {keys: 1, system: fake{}}}
		get, _ := parseLoad("get")
		rows, err := o.inTurns(t.Context(), fleet, get, func(int) job { return job{shape: shape{1, 1}, rate: 400} })
		if err != nil || rows[0].Error != "broken" || failures(rows) == nil || len(rows[1].Rounds) != 2 {
			t.Fatalf("%+v, %v", rows, err)
		}
		if r := rows[1].Rounds[0]; r.Operations != 100 || r.Unsent != 300 || r.P99 < 700_000 {
			t.Errorf("%+v", r)
		}
	})
}
