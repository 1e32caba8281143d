package client_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/client/kvtest"
)

func TestTheManualHasTheTestedOutboxAndIndex(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	blocks := regexp.MustCompile("(?s)```go(.*?)```").FindAllStringSubmatch(read("../docs/develop/outbox.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range blocks {
		if !strings.Contains(read("example_outbox_test.go"), block[1]) {
			t.Errorf("the examples do not have:%s", block[1])
		}
	}
}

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
