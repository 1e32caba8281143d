package main

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestInstancesComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := kvtest.NewServer(t)
		instances := Discover(server.Client(), "api")
		defer instances.Close()
		wantAfter := func(d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			if got := Addresses(instances.Snapshot()); !slices.Equal(got, want) {
				t.Fatalf("the instances are %q, want %q", got, want)
			}
		}
		announce := func(service, address string) *client.Client {
			c := server.Client()
			if _, err := Announce(t.Context(), c, service, address); err != nil {
				t.Fatal(err)
			}
			return c
		}

		stopped, cutOff := announce("api", "a:80"), announce("api", "b:80")
		announce("api-v2", "c:80")
		wantAfter(2*ttl, "a:80", "b:80")
		if err := stopped.Close(); err != nil {
			t.Fatal(err)
		}
		wantAfter(time.Second, "b:80")
		reconnect := server.Disconnect(cutOff)
		wantAfter(2 * ttl)
		reconnect()
		wantAfter(3*ttl, "b:80")
	})
}
