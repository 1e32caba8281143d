package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/ringfort/ringfort/client"
)

// The functions of this file also appear in docs/develop/outbox.md.

func placeOrder(ctx context.Context, c *client.Client, id string, order []byte) error {
	_, err := c.Txn().
		Then(client.OpPut("order/"+id, order), client.OpPut("outbox/"+id, order)).
		Commit(ctx, client.CrossSlot())
	return err
}

func drainOutbox(ctx context.Context, c *client.Client, send func([]byte) error) error {
	var unsent error
	for entry, err := range c.Scan(ctx, client.Prefix("outbox/")) {
		if err != nil {
			return err
		}
		if err := send(entry.Value); err != nil {
			unsent = fmt.Errorf("%s: %w", entry.Key, err)
			continue // One bad message must not block the others.
		}
		// An entry that was written again in the meantime stays for the next pass.
		_, err = c.Delete(ctx, entry.Key, client.IfVersion(entry.Version))
		if err != nil && !errors.Is(err, client.ErrConditionFailed) {
			return err
		}
	}
	return unsent
}

// An outbox loses no message if its consumer deletes what it has sent and always scans from the start.
func Example_outbox() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	if err := errors.Join(placeOrder(ctx, c, "1", nil), placeOrder(ctx, c, "8", []byte("tea"))); err != nil {
		log.Fatal(err)
	}
	fmt.Println(drainOutbox(ctx, c, func([]byte) error { return errors.New("the broker is down") }))

	send := func(message []byte) error {
		if len(message) == 0 {
			return errors.New("the message is empty")
		}
		fmt.Println("sent", string(message))
		if string(message) != "tea" {
			return nil
		}
		// These arrive behind the scan, where StartAfter would never find them.
		return errors.Join(placeOrder(ctx, c, "7", []byte("milk")), placeOrder(ctx, c, "8", []byte("green tea")))
	}
	for range 3 {
		fmt.Println(drainOutbox(ctx, c, send))
	}
	// Output:
	// outbox/8: the broker is down
	// sent tea
	// outbox/1: the message is empty
	// sent milk
	// sent green tea
	// outbox/1: the message is empty
	// outbox/1: the message is empty
}

func setCity(ctx context.Context, c *client.Client, user, city string) error {
	return c.Update(ctx, func(tx *client.Tx) error {
		old, err := tx.Get("city/" + user)
		if err == nil {
			tx.Delete("{by-city}/" + string(old.Value) + "/" + user)
		} else if !errors.Is(err, client.ErrNotFound) {
			return err
		}
		tx.Put("{by-city}/"+city+"/"+user, []byte(user))
		tx.Put("city/"+user, []byte(city))
		return nil
	})
}

func usersByCity(ctx context.Context, c *client.Client, prefix string) ([]string, error) {
	var users []string
	for entry, err := range c.Scan(ctx, client.Prefix("{by-city}/"+prefix)) {
		if err != nil {
			return nil, err
		}
		users = append(users, string(entry.Value))
	}
	return users, nil
}

// The entries of an index share a hash tag, so one scan reads them at one moment.
func Example_secondaryIndex() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	for _, move := range [][2]string{{"ada", "london"}, {"bob", "oslo"}, {"ada", "paris"}, {"ada", "paris"}} {
		if err := setCity(ctx, c, move[0], move[1]); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(usersByCity(ctx, c, "paris/"))
	fmt.Println(usersByCity(ctx, c, ""))
	// Output:
	// [ada] <nil>
	// [bob ada] <nil>
}
