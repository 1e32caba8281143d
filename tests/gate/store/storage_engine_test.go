package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

func TestANewReplicaSurvivesAPowerCut(t *testing.T) {
	fs, rec := vfs.NewCrashableMem(), grouptest.Descriptor()
	grouptest.Must(t, grouptest.OpenEngine(t, fs).WriteInitialState([]shardmap.Record{rec}, storage.Initial))

	e := grouptest.OpenEngine(t, fs.CrashClone(vfs.CrashCloneCfg{}))
	found, err := e.ReadDescriptors()
	if err != nil || found.Damage != nil || len(found.Records) != 1 || found.Records[0].Arc != rec.Arc {
		t.Fatalf("found %+v, %v; want the new descriptor", found, err)
	}
	if unfinished, damage, err := e.RecoverReplica(rec); unfinished.Index != 0 || damage != nil || err != nil {
		t.Errorf("got an unfinished log at %+v, damage %v and error %v; want a complete replica", unfinished, damage, err)
	}
}

func TestAnExcisionIsDurableAndSparesOtherShards(t *testing.T) {
	fs, left, right := vfs.NewCrashableMem(), grouptest.Descriptor(), grouptest.Descriptor()
	left.Arc.To, right.Arc.From, right.Shard = 100, 100, 3
	e := grouptest.OpenEngine(t, fs)
	grouptest.Must(t, e.WriteInitialState([]shardmap.Record{left, right}, storage.Initial))
	grouptest.Must(t, e.Excise(t.Context(), left.Arc))

	found, err := grouptest.OpenEngine(t, fs.CrashClone(vfs.CrashCloneCfg{})).ReadDescriptors()
	if err != nil || found.Damage != nil || len(found.Records) != 1 || found.Records[0].Shard != right.Shard {
		t.Errorf("found %+v, %v; want only shard %d", found, err, right.Shard)
	}
}
