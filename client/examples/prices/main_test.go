package main

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestEachPriceTakesOneQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		err := run(t.Context(), kvtest.NewServer(t).Client(client.WithCache(1<<20), client.WithLeases(prefix)), &out)
		const want = "tea costs 450 cents for 100 callers; queries so far: 1\ntea costs 395 cents for 100 callers; queries so far: 2\n"
		if err != nil || out.String() != want {
			t.Errorf("got %q, %v", &out, err)
		}
	})
}
