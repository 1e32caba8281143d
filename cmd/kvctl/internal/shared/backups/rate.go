package backups

import (
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/text/sizes"
)

// ParseRate returns the bytes per second of --rate, or 0 for no limit.
func ParseRate(rate string) (int64, error) {
	if rate == "" {
		return 0, nil
	}
	perSecond, err := sizes.ParseRate[int64](rate)
	if err != nil {
		return 0, exit.Usagef("", "--rate: %v", err)
	}
	return perSecond, nil
}
