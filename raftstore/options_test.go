package raftstore

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/transport"
)

func TestOptionsAreChecked(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Options)
		problem string // empty: none
	}{
		"good":                        {func(*Options) {}, ""},
		"no directory":                {func(o *Options) { o.Dir = "" }, "directory"},
		"no id":                       {func(o *Options) { o.Self = "" }, "node id"},
		"no network":                  {func(o *Options) { o.Network = nil }, "network"},
		"end before the step-down":    {func(o *Options) { o.DiskStallTimeout = o.DiskExitTimeout }, "must be shorter than the disk exit timeout"},
		"no nonce":                    {func(o *Options) { o.Nonce = 0 }, "nonce"},
		"all may queue one write":     {func(o *Options) { o.MaxNodeQueuedBytes = replica.MaxWriteBytes }, ""},
		"all may not queue one write": {func(o *Options) { o.MaxNodeQueuedBytes = replica.MaxWriteBytes - 1 }, "write queue limit of"},
	} {
		o := Options{Dir: "d", Self: "node", Clock: clock.NewVirtual(), Network: new(transport.Network), Fatal: func(error) {}, Nonce: 1}.withDefaults()
		o.DiskStallTimeout, o.DiskExitTimeout = time.Second, 2*time.Second
		c.change(&o)
		err := o.validate()
		if (err != nil) != (c.problem != "") || err != nil && (kverr.KindOf(err) != kverr.Invalid || !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
