package upgrade

import (
	"slices"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// index returns the size of a node's key index, and whether it has yet to cover a replica.
func (u *upgrade) index(name string) (bytes uint64, indexing bool) {
	u.t.Helper()
	var status struct {
		Bytes    uint64 `json:"index_bytes"`
		Replicas []struct{ Indexing bool }
	}
	u.JSON(&status, "node", "status", name)
	return status.Bytes, slices.ContainsFunc(status.Replicas, func(r struct{ Indexing bool }) bool { return r.Indexing })
}

// wantNoIndex checks the nodes before the upgrade is finished, while the release may return to them.
func (u *upgrade) wantNoIndex(names []string) {
	u.t.Helper()
	for _, name := range names {
		if bytes, indexing := u.index(name); bytes > 0 || indexing {
			u.t.Errorf("%s has an index of %d bytes before the upgrade is finished; indexing: %t", name, bytes, indexing)
		}
	}
	u.wantFilledInOrder()
}

// wantIndexed waits until the nodes have built their indexes. The filled keys are not written after
// the upgrade, so only the builder can have given them entries.
func (u *upgrade) wantIndexed(names []string) {
	u.t.Helper()
	for _, name := range names {
		harness.Eventually(u.t, name+" has built its key index", stepTimeout, func() bool {
			bytes, indexing := u.index(name)
			return bytes > 0 && !indexing
		})
	}
	u.wantFilledInOrder()
}

func (u *upgrade) wantFilledInOrder() {
	u.t.Helper()
	c := u.Client()
	var got, want []string
	for i := range filled {
		want = append(want, fillKey(i))
	}
	for item, err := range c.Scan(u.t.Context(), client.Prefix("filled/"), client.KeysOnly()) {
		if err != nil {
			u.t.Fatal(err)
		}
		got = append(got, item.Key)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		u.t.Errorf("a scan returns %q, want %q", got, want)
	}
}
