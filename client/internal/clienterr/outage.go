package clienterr

import (
	"errors"
	"slices"

	"github.com/ringfort/ringfort/client"
)

var outages = []error{client.ErrUnavailable, client.ErrTimeout, client.ErrOverloaded, client.ErrNoSpace, client.ErrInDoubt}

// IsOutage reports whether the cluster could not serve a request that may succeed later. It is false
// for a mistake, such as a missing permission, which a retry or a fallback must not hide.
func IsOutage(err error) bool {
	return slices.ContainsFunc(outages, func(kind error) bool { return errors.Is(err, kind) })
}
