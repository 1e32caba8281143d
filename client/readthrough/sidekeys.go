package readthrough

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// The keys that a cache keeps beside its entries are in these folders of its prefix.
const (
	markFolder   = ".change/"
	reloadFolder = ".reload/"
)

func markKey(prefix, key string) string { return sideKey(prefix, key, markFolder, key) }

// reloadKey is where the right to replace one version of a value is claimed. A claim in the key itself
// would take the value with it when it expires.
func reloadKey(prefix, key string, version uint64) string {
	return sideKey(prefix, key, reloadFolder, fmt.Sprint(version, " ", key))
}

// sideKey is in the slot of a key's entry, so the two share their transactions and their shard time. Only a
// prefix with a brace that is no hash tag defeats that, and then needs transactions across slots.
func sideKey(prefix, key, folder, name string) string {
	tag := slotTags()[shardmap.SlotOf([]byte(prefix+key))]
	return fmt.Sprintf("%s%s{%d}%.16x", prefix, folder, tag, sha256.Sum256([]byte(name)))
}

// slotTags has the least number whose decimal text hashes to each slot.
var slotTags = sync.OnceValue(func() *[shardmap.Slots]uint32 {
	var tags [shardmap.Slots]uint32
	for n, left := uint32(1), len(tags); left > 0; n++ {
		if slot := shardmap.SlotOf(strconv.AppendUint(nil, uint64(n), 10)); tags[slot] == 0 {
			tags[slot] = n
			left--
		}
	}
	return &tags
})

// checkKey keeps a key that came from outside away from the marks and claims of other keys.
func checkKey(key string) error {
	if strings.HasPrefix(key, markFolder) || strings.HasPrefix(key, reloadFolder) {
		return fmt.Errorf("%w: a key must not begin with %q or %q, which the cache uses itself", client.ErrInvalid, markFolder, reloadFolder)
	}
	return nil
}
