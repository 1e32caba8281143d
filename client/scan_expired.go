package client

import (
	"cmp"
	"errors"
)

// This file has the scan of a transaction remove the expired keys that it passes over, as a get does (EV1).
// Another transaction may have seen those keys, and only their removal keeps it from committing afterward.

// errRemovedExpired ends a try that has returned nothing yet, and whose range it has just changed itself.
var errRemovedExpired = errors.New("the scan has removed expired keys")

// removeExpired ends the try or the part if the scan has passed over any keys. The next try keeps this one's
// time, or it might never begin on a range in which keys expire all the time.
func (s *scan) removeExpired() error {
	expired := s.expired
	if len(expired) == 0 {
		return nil
	}
	s.expired = nil
	if string(expired[0]) == s.removed { // the disk is full or the cluster is a standby, so nothing commits
		return nil
	}
	keys := make([]string, len(expired))
	for i, key := range expired {
		keys[i] = string(key)
	}
	if _, err := s.client.GetMany(s.ctx, keys, Piecewise(), KeysOnly(), WithoutCache()); err != nil {
		return err
	}
	s.removed, s.expiredBy = keys[0], cmp.Or(s.expiredBy, s.position.expiredBy)
	if s.consistent && len(s.last) == 0 {
		return errRemovedExpired
	}
	return errScanRest
}
