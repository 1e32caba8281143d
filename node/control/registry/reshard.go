package registry

import adminv1 "github.com/ringfort/ringfort/api/admin/v1"

const reshardKey = "reshard"

// ReshardKey is the key of ReshardEntry.
func ReshardKey() []byte { return []byte(reshardKey) }

// ReshardEntry stores the latest reshard.
func ReshardEntry(target *adminv1.ReshardTarget) Entry { return encode(reshardKey, target) }

// ReshardOf is the reverse of ReshardEntry.
func ReshardOf(value []byte) (*adminv1.ReshardTarget, error) {
	target := new(adminv1.ReshardTarget)
	return target, decode(reshardKey, value, target)
}
