package registry

import (
	"bytes"
	"strconv"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const verificationPrefix = "verified/"

// VerificationKey is the key of a shard's latest verification.
func VerificationKey(shard shardmap.ShardID) []byte {
	return strconv.AppendUint([]byte(verificationPrefix), uint64(shard), 10)
}

// VerificationEntry stores a verification. The map's epoch does not depend on it.
func VerificationEntry(v *adminv1.Verification) Entry {
	return encode(string(VerificationKey(shardmap.ShardID(v.GetShard()))), v)
}

// Verifications returns the latest verification of each shard that has one.
func Verifications(scan Scan) (map[shardmap.ShardID]*adminv1.Verification, error) {
	latest := make(map[shardmap.ShardID]*adminv1.Verification)
	err := scan(func(key, value []byte, _ uint64) error {
		if !bytes.HasPrefix(key, []byte(verificationPrefix)) {
			return nil
		}
		v := new(adminv1.Verification)
		if err := decode(string(key), value, v); err != nil {
			return err
		}
		latest[shardmap.ShardID(v.GetShard())] = v
		return nil
	})
	return latest, err
}
