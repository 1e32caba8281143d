package power

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unsafe"
)

const (
	// shutdownIoctl is EXT4_IOC_SHUTDOWN, and noLogFlush its EXT4_GOING_FLAGS_NOLOGFLUSH.
	shutdownIoctl = 0x8004587d
	noLogFlush    = 2
)

// disk is a file system that can lose its power.
type disk struct {
	t     *testing.T
	image string
	dir   string // where it is mounted
	root  *os.File
}

// newDisk makes one that is to be mounted on a directory. Its image is sparse.
func newDisk(t *testing.T, dir string, size int64) *disk {
	t.Helper()
	d := &disk{t: t, image: dir + ".img", dir: dir}
	file, err := os.Create(d.image)
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Truncate(size); err != nil {
		t.Fatal(err)
	}
	file.Close()
	d.run("mkfs.ext4", "-q", "-F", d.image)
	t.Cleanup(d.unmount)
	return d
}

func (d *disk) run(name string, args ...string) {
	d.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// mount makes the file system usable, after a cut by its journal.
func (d *disk) mount(r *rand.Rand) {
	d.t.Helper()
	commit := []int{1, 5, 60}[r.IntN(3)] // seconds
	d.run("mount", "-t", "ext4", "-o", fmt.Sprintf("loop,noauto_da_alloc,commit=%d", commit), d.image, d.dir)
	d.open()
	if raw, err := os.ReadFile(d.canary()); err == nil && len(raw) > 0 {
		d.t.Fatalf("%s: what was not synced survived the cut; this is no power cut", d.dir)
	}
	if err := os.RemoveAll(d.canary()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disk) open() {
	var err error
	if d.root, err = os.Open(d.dir); err != nil {
		d.t.Fatal(err)
	}
}

// unmount frees the loop device too. What was not written before the cut is dropped.
func (d *disk) unmount() {
	if d.root == nil {
		return
	}
	d.root.Close()
	d.root = nil
	d.run("umount", d.dir)
}

// canary is a file that is written and not synced just before a cut.
func (d *disk) canary() string { return filepath.Join(d.dir, "unsynced") }

func (d *disk) warn() {
	if err := os.WriteFile(d.canary(), []byte("gone with the power"), 0o600); err != nil {
		d.t.Error(err)
	}
}

// cut ends the file system at once, as it is.
func (d *disk) cut() error {
	flags := uint32(noLogFlush)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, d.root.Fd(), shutdownIoctl, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		return fmt.Errorf("cut of %s: %w", d.dir, errno)
	}
	return nil
}

// check wants a sound file system: one that is not would explain what is wrong in it.
func (d *disk) check() {
	d.t.Helper()
	d.run("e2fsck", "-fn", d.image)
}
