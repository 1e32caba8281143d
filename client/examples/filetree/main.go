// Command filetree shows how transactions that read ranges keep a file tree intact. The tree
// itself is in package tree.
//
// Run it from the root of the repository:
//
//	make cluster
//	go run ./client/examples/filetree
//
// Ten callers create a file in a directory with a quota of three. The directory is then renamed,
// listed and removed. To keep the tree in one shard, pass -prefix '{filetree}/'. To use another
// cluster, pass -target kv://host:port.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"sync"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/examples/filetree/tree"
)

const callers, quota = 10, 3

func main() {
	target := flag.String("target", "kv://127.0.0.1:7401", "endpoints of the cluster")
	prefix := flag.String("prefix", "filetree/", "prefix of the tree's keys")
	flag.Parse()
	ctx := context.Background()
	c, err := client.Open(ctx, *target)
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(run(ctx, tree.New(c, *prefix), os.Stdout), c.Close()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, files *tree.Tree, out io.Writer) error {
	if err := files.Mkdir(ctx, "inbox/", quota); err != nil {
		return fmt.Errorf("create inbox/: %w", err)
	}
	refused, err := fill(ctx, files, "inbox/")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "the quota of inbox/ refused %d of %d files\n", refused, callers)
	fmt.Fprintln(out, "removing inbox/:", files.Remove(ctx, "inbox/"))

	if err := files.Rename(ctx, "inbox/", "archive/"); err != nil {
		return fmt.Errorf("rename inbox/: %w", err)
	}
	entries, _, err := files.List(ctx, "archive/", callers, nil)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "after the rename, archive/ has %d files\n", len(entries))

	for _, e := range entries {
		if err := files.Remove(ctx, "archive/"+e.Name); err != nil {
			return err
		}
	}
	return files.Remove(ctx, "archive/")
}

// fill has all callers create a file at once.
func fill(ctx context.Context, files *tree.Tree, dir string) (refused int, err error) {
	var all sync.WaitGroup
	errs := make([]error, callers)
	for i := range errs {
		all.Go(func() { errs[i] = files.Create(ctx, fmt.Sprint(dir, "letter-", i), []byte("hello")) })
	}
	all.Wait()
	for _, err := range errs {
		if errors.Is(err, tree.ErrQuota) {
			refused++
		} else if err != nil {
			return 0, err
		}
	}
	return refused, nil
}
