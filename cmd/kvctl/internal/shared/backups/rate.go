package backups

import (
	"math"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// ParseRate returns the bytes per second of --rate, or 0 for no limit.
func ParseRate(rate string) (int64, error) {
	if rate == "" {
		return 0, nil
	}
	perSecond, err := humanize.ParseBytes(strings.TrimSuffix(rate, "/s"))
	if err != nil || perSecond > math.MaxInt64 {
		return 0, exit.Usagef("", "--rate: %q is not a size such as 32MiB", rate)
	}
	return int64(perSecond), nil
}
