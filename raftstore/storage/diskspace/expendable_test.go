package diskspace

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
)

// spareFiles take up a part of the disk, and shrink only when they are asked to.
type spareFiles struct {
	disk          *quotafs.FS
	bytes, others atomic.Int64
}

func (s *spareFiles) Bytes() int64 { return s.bytes.Load() }

func (s *spareFiles) Shed(bytes int64) int64 {
	bytes = min(bytes, s.Bytes())
	s.disk.Fill(s.bytes.Add(-bytes) + s.others.Load())
	return bytes
}

func (r *rig) addSpareFiles(bytes int64) *spareFiles {
	s := &spareFiles{disk: r.disk}
	s.bytes.Store(bytes)
	r.disk.Fill(bytes)
	r.refreshNow()
	r.SetExpendable(s)
	return s
}

func TestHF7_ExpendableFilesCountAsFree(t *testing.T) {
	r := newRig(t, nil)
	without := r.Status()
	files := r.addSpareFiles(60 * mib)
	if with := r.Status(); with != without || !r.Room(90*mib) || files.Bytes() != 60*mib {
		t.Errorf("with %d bytes of files: %+v, and without: %+v", files.Bytes(), with, without)
	}
	if without.ExpendableRoom != diskSize-(2*16+1)*mib {
		t.Errorf("the files may take %d bytes", without.ExpendableRoom)
	}
}

func TestHF7_WritesTakeTheSpaceOfExpendableFiles(t *testing.T) {
	for name, c := range map[string]struct {
		low, others int64
		quota       bool
	}{
		"a fast writer":        {low: 16 * mib},
		"without a threshold":  {low: -1},
		"a quota":              {low: 16 * mib, quota: true},
		"a suddenly full disk": {low: 16 * mib, others: 39 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, func(o *Options) { o.LowBytes = c.low })
			r.disk.Behave(quotafs.Behaviour{Quota: c.quota})
			files := r.addSpareFiles(60 * mib)
			r.Start()
			defer r.Close()
			time.Sleep(refreshInterval + refreshInterval/10)
			files.others.Store(c.others)
			files.Shed(0)

			err := r.write("000001.sst", int(80*mib-c.others))
			synctest.Wait()
			if s := r.Status(); err != nil || len(r.changes) > 0 || s.FullHits > 0 || r.ballastOnDisk() == 0 {
				t.Errorf("%s: %v, with %d changes of the level: %+v", name, err, len(r.changes), s)
			}
			if foreseeable := !c.quota && c.others == 0; foreseeable && r.disk.Refused() > 0 {
				t.Errorf("%s: the disk ran full", name)
			}
		})
	}
}

// Each attempt first frees half of the files, and two such steps are too little for this write.
func TestHF7_AllExpendableFilesGoBeforeTheBallast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		files := r.addSpareFiles(8 * mib)
		r.Start()
		defer r.Close()
		synctest.Wait()
		log, err := r.FS().Create(r.opts.Dir+"/000001.log", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		files.others.Store(diskSize - files.Bytes() - r.ballastOnDisk())
		files.Shed(0)

		if _, err := log.Write(make([]byte, 7*mib)); err != nil || r.ballastOnDisk() == 0 {
			t.Errorf("%v, with %d bytes of files left: %+v", err, files.Bytes(), r.Status())
		}
	})
}

func TestHF7_ExpendableFilesMakeRoomToOpen(t *testing.T) {
	r := newRig(t, nil)
	files := r.addSpareFiles(diskSize)
	if err := r.MayOpen(); err != nil || r.Level() != OK || files.Bytes() < diskSize/2 {
		t.Errorf("%v at level %s, and %d bytes remain", err, r.Level(), files.Bytes())
	}
}

func TestHF7_WhatTheOwnerDeletedIsNotDeletedAgain(t *testing.T) {
	r := newRig(t, nil)
	files := r.addSpareFiles(60 * mib)
	files.others.Store(30 * mib)
	files.Shed(0)
	r.refreshNow()

	room := int64(r.Status().ExpendableRoom)
	files.Shed(files.Bytes() - room)
	r.shedIfShort()
	if files.Bytes() != room {
		t.Errorf("%d bytes remain, although there is room for %d", files.Bytes(), room)
	}
}
