package main

import (
	"os"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
)

func Example_report() {
	report(os.Stdout, mirror.Update{Changes: []mirror.Change{
		{Key: "config/banner", Old: &client.Item{Value: []byte("back soon")}},
		{Key: "config/log-level", New: &client.Item{Value: []byte("debug")}},
	}})
	report(os.Stdout, mirror.Update{Stale: client.ErrUnavailable})
	report(os.Stdout, mirror.Update{})
	// Output:
	// config/banner was removed
	// config/log-level = "debug"
	// the settings may be stale: unavailable
	// the settings are current
}
