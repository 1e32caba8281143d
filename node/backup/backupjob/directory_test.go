package backupjob

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/ringfort/ringfort/internal/kverr"
)

// share is a directory on a mount that a test can replace.
type share struct {
	*directory
	t       *testing.T
	point   string
	blocked atomic.Int32

	tableMu sync.Mutex
	table   []*mountinfo.Info
}

// onShare runs a test in virtual time, once for a path in the mount and once for a symbolic link to it.
func onShare(t *testing.T, test func(*share)) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a mount table that is safe to read")
	}
	for _, name := range []string{"share/backups", "link"} {
		t.Run(name, func(t *testing.T) {
			root, err := filepath.EvalSymlinks(t.TempDir())
			target := filepath.Join(root, "share", "backups")
			if err := errors.Join(err, os.MkdirAll(target, 0o700), os.Symlink(target, filepath.Join(root, "link"))); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				s := &share{t: t, point: filepath.Dir(target)}
				s.directory = newDirectory(filepath.Join(root, name), func() []*mountinfo.Info {
					s.tableMu.Lock()
					defer s.tableMu.Unlock()
					return s.table
				})
				s.setTable(mountinfo.Info{ID: 2, Mountpoint: s.point})
				if err := s.use(time.Second, s.answer); err != nil {
					t.Fatal(err)
				}
				test(s)
			})
		})
	}
}

// setTable lists the root last, as the table of a container may.
func (s *share) setTable(entries ...mountinfo.Info) {
	time.Sleep(mountTableAge)
	s.tableMu.Lock()
	defer s.tableMu.Unlock()
	s.table = nil
	for _, entry := range append(entries, mountinfo.Info{ID: 1, Mountpoint: "/"}) {
		s.table = append(s.table, &entry)
	}
}

func (s *share) use(timeout time.Duration, operation func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	return s.guard(ctx, operation)
}

func (*share) answer(context.Context) error { return nil }

func (s *share) hang(context.Context) error {
	s.blocked.Add(1)
	<-s.t.Context().Done()
	return nil
}

func (s *share) takeAllSlots() {
	for range maxFileOperations + 3 {
		if err := s.use(time.Second, s.hang); !errors.Is(err, context.DeadlineExceeded) {
			s.t.Error(err)
		}
	}
}

func TestAHungDirectoryBlocksFewThreadsAndNoCaller(t *testing.T) {
	onShare(t, func(s *share) {
		s.takeAllSlots()
		s.setTable(mountinfo.Info{ID: 2, Mountpoint: s.point}, mountinfo.Info{ID: 3, Mountpoint: s.point + "/back"}) // another mount
		err := s.use(time.Minute, s.hang)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "restart this node") || s.blocked.Load() != maxFileOperations {
			s.t.Errorf("got %v, and %d operations are blocked", err, s.blocked.Load())
		}
	})
}

func TestAReplacedMountIsUsedAtOnce(t *testing.T) {
	onShare(t, func(s *share) {
		s.takeAllSlots()
		s.setTable(mountinfo.Info{ID: 3, Mountpoint: s.point})
		if err := s.use(time.Second, s.answer); err != nil {
			s.t.Error(err)
		}
	})
}

// The operations of a backup and of the recording would wait for half an hour.
func TestNoCallerStaysInAReplacedMount(t *testing.T) {
	onShare(t, func(s *share) {
		const outage = 5 * time.Minute
		began := time.Now()
		var callers sync.WaitGroup
		for range maxFileOperations + 1 {
			callers.Go(func() {
				err := s.use(operationTimeout, s.hang)
				if took := time.Since(began); !errors.Is(err, kverr.Unavailable) || took < outage || took > outage+15*time.Second {
					s.t.Errorf("got %v after %v", err, took)
				}
			})
		}
		time.Sleep(outage)
		s.setTable(mountinfo.Info{ID: 3, Mountpoint: s.point})
		callers.Wait()
	})
}

func TestAMountThatMayListFromItsCacheIsNotFresh(t *testing.T) {
	onShare(t, func(s *share) {
		id := 2
		for options, fresh := range map[string]bool{
			"rw,vers=4.2,hard,proto=tcp":              true,
			"rw,vers=4.2,softerr,proto=tcp":           true, // with nosoftreval
			"rw,vers=4.2,softerr,softreval,proto=tcp": false,
			"rw,vers=3,hard,nocto":                    false,
		} {
			id++
			s.setTable(mountinfo.Info{ID: id, Mountpoint: s.point, VFSOptions: options})
			if err := (mounted{dir: s.directory}).CheckFresh(); (err == nil) != fresh {
				s.t.Errorf("%s: got %v", options, err)
			}
		}
	})
}
