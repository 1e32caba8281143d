package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/ringfort/ringfort/client"
)

// A user and the index of unique mail addresses change together, whatever their shards are.
func ExampleClient_Update() {
	c, end := openExample()
	defer end()

	errTaken := errors.New("the address is taken")
	register := func(user, mail string) error {
		return c.Update(context.Background(), func(tx *client.Tx) error {
			switch _, err := tx.Get("mail/" + mail); {
			case err == nil:
				return errTaken
			case !errors.Is(err, client.ErrNotFound):
				return err
			}
			tx.Put("mail/"+mail, []byte(user))
			tx.Put("user/"+user, []byte(mail))
			return nil
		})
	}
	fmt.Println(register("ada", "ada@example.org"))
	fmt.Println(register("eve", "ada@example.org"))
	// Output:
	// <nil>
	// the address is taken
}

func ExampleClient_GetAtomic() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	if _, err := c.Add(ctx, "account/ada", 500); err != nil {
		log.Fatal(err)
	}

	results, err := c.GetAtomic(ctx, []string{"account/ada", "account/bob"})
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range results {
		if errors.Is(r.Err, client.ErrNotFound) {
			fmt.Println(r.Item.Key, "does not exist")
		} else {
			fmt.Println(r.Item.Key, "is", string(r.Item.Value))
		}
	}
	// Output:
	// account/ada is 500
	// account/bob does not exist
}

func ExampleCrossSlot() {
	c, end := openExample()
	defer end()

	r, err := c.Txn().
		If(client.KeyAbsent("payment/4711")).
		Then(client.OpAdd("account/ada", -100), client.OpAdd("account/bob", 100), client.OpPut("payment/4711", nil)).
		Commit(context.Background(), client.CrossSlot())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(r.Succeeded, r.Results[0].Number, r.Results[1].Number)
	// Output: true -100 100
}

// A draft is published unless somebody changes it meanwhile.
func ExampleClient_Begin() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	if _, err := c.Put(ctx, "draft/7", []byte("text")); err != nil {
		log.Fatal(err)
	}

	publish := func() error {
		tx, err := c.Begin(ctx)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		item, err := tx.Get("draft/7")
		if err != nil {
			return err
		}
		tx.Put("post/7", item.Value)
		tx.Delete("draft/7")
		return tx.Commit()
	}
	fmt.Println(publish())
	fmt.Println(errors.Is(publish(), client.ErrNotFound))
	// Output:
	// <nil>
	// true
}

// A snapshot does not show later writes.
func ExampleClient_Snapshot() {
	c, end := openExample()
	defer end()
	ctx := context.Background()

	snap, err := c.Snapshot(ctx, client.Prefix("file/"))
	if err != nil {
		log.Fatal(err)
	}
	defer snap.Close()
	if _, err := c.Put(ctx, "file/new", nil); err != nil {
		log.Fatal(err)
	}
	fmt.Println(snap.Count(ctx, client.Prefix("file/")))
	// Output: 0 <nil>
}
