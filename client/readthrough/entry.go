package readthrough

import (
	"bytes"
	"errors"

	"github.com/ringfort/ringfort/client"
)

// kind begins every stored value. It is a format that processes of different releases share.
type kind string

const (
	kindAbsent     kind = ""            // the key does not exist
	kindValue      kind = "value:"      // followed by the encoded value
	kindRefreshing kind = "refreshing:" // likewise, and a process has begun its refresh
	kindNotFound   kind = "notfound:"   // the origin has no such key
	kindClaim      kind = "loading:"    // followed by the random ID of a load
	// kindFoundNothing tells the waiters of the load with the following ID its result, if that is not to be
	// cached. To everybody else, the key is missing.
	kindFoundNothing kind = "nothing:"
)

// entry is the state of a key in the cluster, or the result of a load.
type entry struct {
	kind    kind
	data    []byte
	version uint64 // if it was read
}

// entryOf converts the results of a read.
func entryOf(item *client.Item, err error) (entry, error) {
	if errors.Is(err, client.ErrNotFound) {
		return entry{kind: kindAbsent}, nil
	}
	if err != nil {
		return entry{}, err
	}
	for _, k := range [...]kind{kindValue, kindRefreshing, kindNotFound, kindClaim, kindFoundNothing} {
		if data, found := bytes.CutPrefix(item.Value, []byte(k)); found {
			return entry{k, data, item.Version}, nil
		}
	}
	return entry{}, ErrBadEntry
}

func (e entry) bytes() []byte { return append([]byte(e.kind), e.data...) }

// isAnswer reports whether the entry says what the origin has.
func (e entry) isAnswer() bool {
	return e.kind == kindValue || e.kind == kindRefreshing || e.kind == kindNotFound
}
