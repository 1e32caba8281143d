package registry

import "bytes"

// Concern is a set of the things that a node derives from the system shard.
type Concern uint8

const (
	// ConcernsMap stands for the shard map and the access table, which one scan brings together.
	ConcernsMap Concern = 1 << iota
	// ConcernsVerifications stands for the results of Verifications.
	ConcernsVerifications
	// ConcernsAll is for when it is not known what has changed.
	ConcernsAll = ConcernsMap | ConcernsVerifications
)

// ConcernOf returns what a write or delete of a key may change.
func ConcernOf(key []byte) Concern {
	if bytes.HasPrefix(key, []byte(verificationPrefix)) || bytes.HasPrefix(key, []byte(passPrefix)) {
		return ConcernsVerifications
	}
	// Asking add keeps the list of the map's keys in one place. It ignores all others, and either
	// rejects the empty value or takes the version.
	var c contents
	if err := c.add(key, nil, 1); err != nil || c.spec.Epoch != 0 || string(key) == accessKey {
		return ConcernsMap
	}
	return 0
}
