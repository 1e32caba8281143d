package client

import (
	"cmp"
	"errors"
	"slices"
)

// This file has the scan of a transaction that may write remove the expired keys that it passes over, as a get does (EV1).
// Another transaction may have seen those keys, and only their removal keeps it from committing afterward.

// errRemovedExpired ends a try that has returned nothing yet, and whose range it has just changed itself.
var errRemovedExpired = errors.New("the scan has removed expired keys")

// removeExpired ends the try or the part if the scan has passed over any keys. The next try keeps this one's
// time, or it might never begin on a range in which keys expire all the time.
func (s *scan) removeExpired() error {
	expired := s.expired
	s.expired = nil
	if len(expired) == 0 || !s.removesExpired {
		return nil
	}
	keys := make([]string, len(expired))
	for i, key := range expired {
		keys[i] = string(key)
	}
	results, err := s.client.GetMany(s.ctx, keys, Piecewise(), KeysOnly(), WithoutCache())
	if err != nil {
		return err
	}
	s.expiredBy = cmp.Or(s.expiredBy, s.position.expiredBy)
	remains := func(r GetResult) bool {
		return !r.Item.Expires.IsZero() && !r.Item.Expires.After(shardInstant(s.expiredBy))
	}
	if slices.ContainsFunc(results, remains) { // the disk is full, so nothing commits either
		s.removesExpired = false
		return nil
	}
	if s.consistent && len(s.last) == 0 {
		return errRemovedExpired
	}
	return errScanRest
}
