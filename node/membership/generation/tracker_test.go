package generation

import (
	"errors"
	"syscall"
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// disk is a data directory. Copying the value takes an image of it.
type disk struct {
	file *peerv1.GenerationFile
	full bool
}

var starts int64

func (d *disk) open(allowStale bool) (*Tracker, error) {
	starts++
	return New(Options{
		Stored: d.file, Now: time.Unix(starts, 0), AllowStale: allowStale, OnStale: func(error) {},
		Save: func(file *peerv1.GenerationFile) error {
			if d.full {
				return syscall.ENOSPC
			}
			d.file = file
			return nil
		},
	})
}

func (d *disk) start(t *testing.T) *Tracker {
	t.Helper()
	tracker, err := d.open(false)
	if err != nil {
		t.Fatal(err)
	}
	d.save(t, tracker)
	return tracker
}

func (d *disk) save(t *testing.T, tracker *Tracker) {
	t.Helper()
	if err := tracker.Save(); (err != nil) != d.full {
		t.Fatalf("save with a full disk %t: %v", d.full, err)
	}
}

// wantStale lets the node connect to the peer, and then the peer to the node.
func wantStale(t *testing.T, node, peer *Tracker, stale bool) {
	t.Helper()
	if err := peer.CheckRequest("node", node.For("peer")); err != nil {
		t.Fatal(err)
	}
	err := node.CheckRequest("peer", peer.For("node"))
	if err == nil {
		err = peer.CheckResponse("node", node.For("peer"))
	}
	if errors.Is(err, ErrStale) != stale {
		t.Fatalf("got %v, want stale: %t", err, stale)
	}
}

func TestAnImageOfARunningNodeIsStale(t *testing.T) {
	var d disk
	node, peer := d.start(t), new(disk).start(t)
	image := d
	d.save(t, node)
	wantStale(t, node, peer, false)
	wantStale(t, image.start(t), peer, true)
}

func TestRestartsDoNotHideARollback(t *testing.T) {
	var d, image disk // the image is from a release without generations
	peer := new(disk).start(t)
	wantStale(t, d.start(t), peer, false)
	for range 10 {
		image.start(t)
	}
	wantStale(t, image.start(t), peer, true)
}

func TestTheVerdictLastsUntilItIsOverridden(t *testing.T) {
	var d, image disk
	peer := new(disk).start(t)
	wantStale(t, d.start(t), peer, false)
	node := image.start(t)
	wantStale(t, node, peer, true)
	wantStale(t, node, new(disk).start(t), true)
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := image.open(false); !errors.Is(err, ErrStale) {
		t.Fatalf("the next start: %v", err)
	}
	node, err := image.open(true)
	if err != nil {
		t.Fatal(err)
	}
	image.save(t, node)
	wantStale(t, image.start(t), peer, false) // although the peer has missed the start with the flag
}

func TestAFullDiskDoesNotMakeANodeStale(t *testing.T) {
	var d disk
	node, peer := d.start(t), new(disk).start(t)
	d.full = true
	d.save(t, node)
	wantStale(t, node, peer, false)
	wantStale(t, d.start(t), peer, false)
	d.full = false
	wantStale(t, d.start(t), peer, false)
}

func TestAPeerMayMissMoreRunsThanAreListed(t *testing.T) {
	var d disk
	peer := new(disk).start(t)
	wantStale(t, d.start(t), peer, false)
	for range maxRuns {
		d.start(t)
	}
	wantStale(t, d.start(t), peer, false)
	if n := len(d.file.GetRuns()); n != maxRuns {
		t.Errorf("%d runs are listed", n)
	}
}
