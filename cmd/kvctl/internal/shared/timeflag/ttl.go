package timeflag

import (
	"errors"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// ParseTTL reads a time to live.
func ParseTTL(what, text string) (time.Duration, error) {
	d, err := kvjson.ParseTTL(what, text)
	switch {
	case errors.Is(err, kvjson.ErrNotPositive):
		return 0, exit.Usagef("use kvctl del to delete a key, or kvctl persist to remove its TTL", "%w", err)
	case err != nil:
		return 0, exit.Usagef("", "%w", err)
	}
	return d, nil
}
