package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/ringfort/ringfort/client"
)

// openWithFiles is openExample with the keys file/a, file/b and file/c.
func openWithFiles() (*client.Client, func()) {
	c, end := openExample()
	if _, err := c.PutMany(context.Background(), []client.KV{{Key: "file/a"}, {Key: "file/b"}, {Key: "file/c"}}); err != nil {
		log.Fatal(err)
	}
	return c, end
}

func ExampleConsistent() {
	c, end := openWithFiles()
	defer end()

	fmt.Println(c.Count(context.Background(), client.Prefix("file/"), client.Consistent()))
	// Output: 3 <nil>
}

// The second page still has a key that was deleted after the first.
func ExampleAt() {
	c, end := openWithFiles()
	defer end()
	ctx := context.Background()

	var report client.ScanReport
	last := ""
	for page := range 2 {
		items := c.Scan(ctx, client.Prefix("file/"),
			client.At(report.Token()), client.StartAfter(last), client.Limit(2), client.WithReport(&report))
		for item, err := range items {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Println(page, item.Key)
			last = item.Key
		}
		if _, err := c.Delete(ctx, "file/c"); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 0 file/a
	// 0 file/b
	// 1 file/c
}

// A file that is being moved to the trash is listed exactly once.
func ExampleClient_View() {
	c, end := openWithFiles()
	defer end()

	var names []string
	err := c.View(context.Background(), func(tx *client.Tx) error {
		names = nil // the function may run again
		for _, dir := range []string{"file/", "trash/"} {
			for item, err := range tx.Scan(client.Prefix(dir), client.KeysOnly()) {
				if err != nil {
					return err
				}
				names = append(names, item.Key)
			}
		}
		return nil
	})
	fmt.Println(names, err)
	// Output: [file/a file/b file/c] <nil>
}

// All files are deleted at one moment, including any that another client creates meanwhile.
func ExampleTx_Scan() {
	c, end := openWithFiles()
	defer end()
	ctx := context.Background()

	err := c.Update(ctx, func(tx *client.Tx) error {
		for item, err := range tx.Scan(client.Prefix("file/"), client.KeysOnly()) {
			if err != nil {
				return err
			}
			tx.Delete(item.Key)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(c.Count(ctx, client.Prefix("file/")))
	// Output: 0 <nil>
}

// A directory is removed only if it has no files.
func ExampleEmpty() {
	c, end := openWithFiles()
	defer end()

	r, err := c.Txn().If(client.Empty(client.Prefix("file/"))).
		Then(client.OpDelete("file")).Commit(context.Background(), client.CrossSlot())
	fmt.Println(r.Succeeded, err)
	// Output: false <nil>
}

// A total is stored only if it is still right.
func ExampleUnchanged() {
	c, end := openWithFiles()
	defer end()
	ctx, files := context.Background(), client.Prefix("file/")

	var report client.ScanReport
	n, err := c.Count(ctx, files, client.Consistent(), client.WithReport(&report))
	if err != nil {
		log.Fatal(err)
	}
	r, err := c.Txn().If(client.Unchanged(files, report.Token())).
		Then(client.OpPut("total", fmt.Append(nil, n))).Commit(ctx, client.CrossSlot())
	fmt.Println(r.Succeeded, err)
	// Output: true <nil>
}
