package kvjson

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/text/durations"
)

// ErrNotPositive is the cause of the error for a TTL of zero or less.
var ErrNotPositive = errors.New("not positive")

// ParseTTL parses a positive duration. The error begins with name.
func ParseTTL(name, text string) (time.Duration, error) {
	d, err := durations.ParseLifetime(text)
	if err != nil {
		return 0, fmt.Errorf("%s: %q is not a duration such as 90s, 1h30m or 7d", name, text)
	}
	if d <= 0 {
		return 0, fmt.Errorf("%s: %v is %w", name, d, ErrNotPositive)
	}
	return d, nil
}
