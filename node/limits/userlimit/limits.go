package userlimit

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// minBandwidth catches a number that was given without its unit.
	minBandwidth = 1 << 10
	// minMemory leaves room for the buffers of one value of the default maximum size.
	minMemory = 4 << 20
	// maxLimit keeps the arithmetic far from overflow.
	maxLimit = 1 << 50
)

// limit is one of a user's limits.
type limit int

const (
	connections limit = iota
	watches
	rate
	bandwidth
	memory
	numLimits
)

// kinds describes the limits. A name is a metric label, and follows --max- in kvctl user set.
var kinds = [numLimits]struct {
	name, unit string
	least      uint64
	of         func(*adminv1.UserLimits) uint64
}{
	connections: {"connections", "connections", 1, (*adminv1.UserLimits).GetMaxConnections},
	watches:     {"watches", "watches", 1, (*adminv1.UserLimits).GetMaxWatches},
	rate:        {"rate", "requests per second", 1, (*adminv1.UserLimits).GetMaxRate},
	bandwidth:   {"bandwidth", "bytes per second", minBandwidth, (*adminv1.UserLimits).GetMaxBandwidth},
	memory:      {"memory", "bytes of client memory", minMemory, (*adminv1.UserLimits).GetMaxMemory},
}

// Validate reports a limit that is out of range.
func Validate(user *adminv1.AccessUser) error {
	for _, kind := range kinds {
		switch n := kind.of(user.GetLimits()); {
		case n > maxLimit:
			return kverr.New(kverr.Invalid, "user %s: --max-%s is too large; use 0 for no limit", user.GetName(), kind.name)
		case n != 0 && n < kind.least: // only sizes have such a minimum
			return kverr.New(kverr.Invalid, "user %s: --max-%s is %s, but the minimum is %s; give a unit, as in 64MiB, or 0 for no limit",
				user.GetName(), kind.name, humanize.IBytes(n), humanize.IBytes(kind.least))
		}
	}
	return nil
}

var singular = strings.NewReplacer("connections", "connection", "watches", "watch", "requests", "request")

func quantity(n uint64, unit string) string {
	if n == 1 {
		unit = singular.Replace(unit)
	}
	return fmt.Sprint(n, " ", unit)
}
