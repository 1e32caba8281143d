package backupjob

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

func jobAmong(t *testing.T, nodes int) *Job {
	spec := shardmap.MapSpec{Level: shardmap.NewestLevel}
	for i := range nodes {
		spec.Nodes = append(spec.Nodes, shardmap.Node{ID: shardmap.NodeID(fmt.Sprintf("%040x", i+1)), Address: fmt.Sprint("127.0.0.1:", i+1)})
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	return &Job{o: Options{Map: func() *shardmap.Map { return m }, Logger: slog.New(slog.DiscardHandler)}}
}

// markerOnly is a location that keeps nothing but one marker, and counts the looks at it.
type markerOnly struct {
	locations.Storage
	looks int
	gone  bool
}

func (*markerOnly) Put(context.Context, string, []byte) error { return nil }

func (m *markerOnly) Get(context.Context, string) ([]byte, error) {
	if m.looks++; m.gone {
		return nil, errNoMarker
	}
	return nil, nil
}

func TestBS11_AWriterLooksAtABucketOnceASecond(t *testing.T) {
	const packs = 100 // in five seconds
	for location, want := range map[string]int{"s3://bucket": 1 + 5, "/backups": 1 + 2*packs} {
		synctest.Test(t, func(t *testing.T) {
			j, store := jobAmong(t, 1), &markerOnly{}
			j.o.Open = func(string) (locations.Storage, error) { return store, nil }
			marker, _ := writing.MarkForWriters(t.Context(), store, rand.NewChaCha8([32]byte{})) // neither fails
			to, err := j.openForTask(t.Context(), &peerv1.BackupTask{Location: location, Marker: marker}, func(context.Context) error { return nil })
			for i := 0; i < packs && err == nil; i++ {
				err = to.Put(t.Context(), "packs/pack", nil)
				time.Sleep(5 * time.Second / packs)
			}
			if err != nil || store.looks != want {
				t.Fatalf("%s: got %v after %d looks, want %d", location, err, store.looks, want)
			}
			store.gone = true
			if err := to.Put(t.Context(), "packs/pack", nil); !errors.Is(err, errNoMarker) {
				t.Errorf("%s: got %v a second after the last look", location, err)
			}
		})
	}
}

// kvctl waits a minute for the first response, which follows the check.
func TestARequestWaitsForAllHungNodesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, addresses := jobAmong(t, 300), new(peers.AddressTable)
		addresses.Set(peers.Map, j.o.Map().Nodes())
		j.o.Pool = peers.NewPool(peers.Options{Addresses: addresses, Dial: func(context.Context, string) (net.Conn, error) {
			conn, _ := net.Pipe() // nobody answers
			return conn, nil
		}})
		defer j.o.Pool.Close()
		began := time.Now()
		err := (&request{Job: j, req: &adminv1.CreateBackupRequest{}}).checkNodes(t.Context(), "marker")
		if took := time.Since(began); err != nil || took > checkTimeout+callTimeout {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
