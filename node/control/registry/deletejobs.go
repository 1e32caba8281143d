package registry

import (
	"bytes"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

const deleteJobsKey = "delete-jobs"

// DeleteJobsKey is the key of the delete jobs.
func DeleteJobsKey() []byte { return []byte(deleteJobsKey) }

// DeleteJobsEntry stores the delete jobs. The map's epoch does not depend on it.
func DeleteJobsEntry(records []*peerv1.DeleteJobRecord) Entry {
	return encode(deleteJobsKey, &peerv1.DeleteJobTable{Records: records})
}

// DeleteJobsOf decodes the entry, whose value is empty if it does not exist.
func DeleteJobsOf(value []byte) ([]*peerv1.DeleteJobRecord, error) {
	if len(value) == 0 {
		return nil, nil
	}
	var table peerv1.DeleteJobTable
	if err := decode(deleteJobsKey, value, &table); err != nil {
		return nil, err
	}
	return table.Records, nil
}

// LastRepair returns the version at which the latest recovery or recreation of a data shard was recorded,
// or 0. Both are recorded before the shard serves again.
func LastRepair(scan Scan) (last uint64, err error) {
	err = scan(func(key, _ []byte, version uint64) error {
		if bytes.HasPrefix(key, []byte(recoveryPrefix)) || bytes.HasPrefix(key, []byte(fencePrefix)) {
			last = max(last, version)
		}
		return nil
	})
	return last, err
}
