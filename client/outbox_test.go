package client_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/client/kvtest"
)

func TestTheExampleIndexHasEachUserOnceWhileTheyMove(t *testing.T) {
	c, users := kvtest.NewServer(t).Client(), []string{"ada", "bob", "cleo", "dan"}
	move := func(user string, city int) {
		if err := setCity(t.Context(), c, user, fmt.Sprint(city)); err != nil {
			t.Error(err)
		}
	}
	for _, user := range users {
		move(user, 0)
	}
	var movers sync.WaitGroup
	for _, user := range users {
		movers.Go(func() {
			for city := range 100 {
				move(user, city)
				found, err := usersByCity(t.Context(), c, "")
				slices.Sort(found)
				if !slices.Equal(found, users) {
					t.Errorf("the index has %q: %v", found, err)
					return
				}
			}
		})
	}
	movers.Wait()
}
