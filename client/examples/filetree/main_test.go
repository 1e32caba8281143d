package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client/examples/filetree/tree"
	"github.com/ringfort/ringfort/client/kvtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// withTrees runs a test with and without a hash tag, on a tree with the empty directory a/.
func withTrees(t *testing.T, test func(*testing.T, *kvtest.Server, *tree.Tree)) {
	for _, name := range []string{"files", "{files}"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := kvtest.NewServer(t, kvtest.WithShards(4))
				files := tree.New(server.Client(), name+"/")
				expect(t, files.Mkdir(t.Context(), "a/", tree.NoQuota), nil)
				test(t, server, files)
			})
		})
	}
}

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func expectPage(t *testing.T, files *tree.Tree, dir string, from *tree.Cursor, want string) *tree.Cursor {
	t.Helper()
	page, next, err := files.List(t.Context(), dir, 2, from)
	if got := fmt.Sprintf("%s", page); got != want || err != nil {
		t.Errorf("%s has %s, want %s: %v", dir, got, want, err)
	}
	return next
}

func TestTheProgramCanRunTwice(t *testing.T) {
	const want = `the quota of inbox/ refused 7 of 10 files
removing inbox/: directory not empty
after the rename, archive/ has 3 files
`
	withTrees(t, func(t *testing.T, _ *kvtest.Server, files *tree.Tree) {
		for range 2 {
			var out strings.Builder
			if err := run(t.Context(), files, &out); err != nil || out.String() != want {
				t.Errorf("got %q, %v", &out, err)
			}
		}
	})
}

func TestRefusals(t *testing.T) {
	withTrees(t, func(t *testing.T, _ *kvtest.Server, files *tree.Tree) {
		ctx := t.Context()
		for _, file := range []string{"", ".", "/x", "a//x", "a/../x", "a/x/"} {
			expect(t, files.Create(ctx, file, nil), fs.ErrInvalid)
		}
		expect(t, files.Rename(ctx, "a/", "a/b/"), fs.ErrInvalid)
		expect(t, files.Rename(ctx, "a/", "x"), fs.ErrInvalid)
		expect(t, files.Mkdir(ctx, "a/", 1), fs.ErrExist)
		expect(t, files.Create(ctx, "b/x", nil), fs.ErrNotExist)
		expect(t, files.Rename(ctx, "b/", "c/"), fs.ErrNotExist)
		expect(t, files.Remove(ctx, "a"), fs.ErrNotExist)
		_, _, err := files.List(ctx, "b/", 1, nil)
		expect(t, err, fs.ErrNotExist)
	})
}

func TestAQuotaCoversTheSubtree(t *testing.T) {
	withTrees(t, func(t *testing.T, _ *kvtest.Server, files *tree.Tree) {
		ctx := t.Context()
		expect(t, files.Create(ctx, "a/x", []byte("1")), nil)
		expect(t, files.Mkdir(ctx, "one/", 1), nil)
		expect(t, files.Mkdir(ctx, "two/", 2), nil)
		expect(t, files.Rename(ctx, "a/", "one/a/"), tree.ErrQuota)
		expect(t, files.Rename(ctx, "a/", "two/a/"), nil)
		expect(t, files.Create(ctx, "two/a/y", nil), tree.ErrQuota)
		expect(t, files.Rename(ctx, "two/a/x", "two/y"), nil)
		expectPage(t, files, "two/", nil, "[{a/ } {y 1}]")
	})
}

func TestPagesShowOneMoment(t *testing.T) {
	withTrees(t, func(t *testing.T, _ *kvtest.Server, files *tree.Tree) {
		ctx := t.Context()
		for i, file := range []string{"a/x", "a/y", "a/z"} {
			expect(t, files.Create(ctx, file, fmt.Append(nil, i)), nil)
		}
		next := expectPage(t, files, "a/", nil, "[{x 0} {y 1}]")
		if expectPage(t, files, "a/", next, "[{z 2}]") != nil {
			t.Error("the last page has a cursor")
		}
		expect(t, files.Rename(ctx, "a/z", "a/w"), nil)
		expectPage(t, files, "a/", next, "[{z 2}]")
	})
}

// overtake runs fast between the reads and the commit of slow. It returns the error of slow, and
// how many commits it has sent after the first.
func overtake(t *testing.T, server *kvtest.Server, slow, fast func() error) (retries int, err error) {
	commits := kvtest.Match{Kind: kvtest.Txn}
	server.Delay(commits, time.Second)
	var running sync.WaitGroup
	running.Go(func() { err = slow() })
	synctest.Wait()
	expect(t, fast(), nil)
	commits.Times = kvtest.Forever
	later := server.Delay(commits, time.Millisecond)
	defer later.Lift()
	running.Wait()
	return later.Hits(), err
}

func TestRacesOrphanNoFile(t *testing.T) {
	withTrees(t, func(t *testing.T, server *kvtest.Server, files *tree.Tree) {
		ctx := t.Context()
		_, err := overtake(t, server,
			func() error { return files.Remove(ctx, "a/") },
			func() error { return files.Create(ctx, "a/x", nil) })
		expect(t, err, tree.ErrNotEmpty)

		_, err = overtake(t, server,
			func() error { return files.Rename(ctx, "a/", "b/") },
			func() error { return files.Create(ctx, "a/y", nil) })
		expect(t, err, nil)
		expectPage(t, files, "b/", nil, "[{x } {y }]")

		_, err = overtake(t, server,
			func() error { return files.Create(ctx, "b/z", nil) },
			func() error { return files.Rename(ctx, "b/", "c/") })
		expect(t, err, fs.ErrNotExist)
	})
}

func TestCreatesConflictOnlyUnderAQuota(t *testing.T) {
	withTrees(t, func(t *testing.T, server *kvtest.Server, files *tree.Tree) {
		ctx := t.Context()
		expect(t, files.Mkdir(ctx, "limited/", 2), nil)
		for dir, want := range map[string]int{"a/": 0, "limited/": 1} {
			retries, err := overtake(t, server,
				func() error { return files.Create(ctx, dir+"x", nil) },
				func() error { return files.Create(ctx, dir+"y", nil) })
			if retries != want || err != nil {
				t.Errorf("a create in %s needed %d retries, want %d: %v", dir, retries, want, err)
			}
		}
	})
}
