package registry

import (
	"bytes"
	"strconv"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	verificationPrefix = "verified/"
	passPrefix         = "verifying/"
)

// VerificationKey is the key of a shard's latest verification.
func VerificationKey(shard shardmap.ShardID) []byte {
	return strconv.AppendUint([]byte(verificationPrefix), uint64(shard), 10)
}

// VerificationEntry stores a verification. The map's epoch does not depend on it.
func VerificationEntry(v *adminv1.Verification) Entry {
	return encode(string(VerificationKey(shardmap.ShardID(v.GetShard()))), v)
}

// PassKey is the key of the progress of a shard's unfinished verification.
func PassKey(shard shardmap.ShardID) []byte {
	return strconv.AppendUint([]byte(passPrefix), uint64(shard), 10)
}

// PassEntry stores the progress of a verification. The map's epoch does not depend on it.
func PassEntry(p *adminv1.VerificationPass) Entry {
	return encode(string(PassKey(shardmap.ShardID(p.GetShard()))), p)
}

// Verified is what the system shard records about the verification of each shard.
type Verified struct {
	Latest map[shardmap.ShardID]*adminv1.Verification
	Passes map[shardmap.ShardID]*adminv1.VerificationPass
}

// Verifications returns the latest verifications and the unfinished ones.
func Verifications(scan Scan) (Verified, error) {
	all := Verified{make(map[shardmap.ShardID]*adminv1.Verification), make(map[shardmap.ShardID]*adminv1.VerificationPass)}
	err := scan(func(key, value []byte, _ uint64) error {
		switch {
		case bytes.HasPrefix(key, []byte(verificationPrefix)):
			return decodeByShard(key, value, new(adminv1.Verification), all.Latest)
		case bytes.HasPrefix(key, []byte(passPrefix)):
			return decodeByShard(key, value, new(adminv1.VerificationPass), all.Passes)
		}
		return nil
	})
	return all, err
}

func decodeByShard[M interface {
	proto.Message
	GetShard() uint64
}](key, value []byte, m M, into map[shardmap.ShardID]M) error {
	err := decode(string(key), value, m)
	into[shardmap.ShardID(m.GetShard())] = m
	return err
}
