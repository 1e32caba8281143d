package client_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestRG3_OnlyAChangeOfWhatWasReadIsAConflict(t *testing.T) {
	reads := map[string]func(*client.Tx){
		"scan":    func(tx *client.Tx) { _, _ = pairsOf(tx.Scan(client.Prefix("d/"))) },
		"limit":   func(tx *client.Tx) { _, _ = pairsOf(tx.Scan(client.Prefix("d/"), client.Reverse(), client.Limit(2))) },
		"count":   func(tx *client.Tx) { _, _ = tx.Count(client.Prefix("d/")) },
		"absent":  func(tx *client.Tx) { number(tx, "d/4") },
		"overlay": func(tx *client.Tx) { tx.Delete("d/3"); _, _ = pairsOf(tx.Scan(client.Prefix("d/"))) },
		"list": func(tx *client.Tx) {
			for range tx.List("d/", "/") {
			}
		},
	}
	then := map[string]func(*client.Tx){
		"commit": func(*client.Tx) {},
		"get":    func(tx *client.Tx) { number(tx, "other") },
		"scan":   func(tx *client.Tx) { _, _ = pairsOf(tx.Scan(client.Prefix("other"))) },
		"count":  func(tx *client.Tx) { _, _ = tx.Count(client.Prefix("other")) },
	}
	server := kvtest.NewServer(t, kvtest.WithShards(2), kvtest.WithWatchHistory(2))
	c := server.Client()
	putOnes(t, c, "d/1", "d/3", "d/5/a")
	for first, read := range reads {
		for second, next := range then {
			for _, event := range []string{"gap", "idle delete", "gap and change"} {
				tx := begin(t, c)
				read(tx.Tx)
				if event == "gap and change" {
					putOnes(t, c, "d/4")
				} else if _, err := c.Delete(t.Context(), "d/4"); err != nil {
					t.Fatal(err)
				}
				if event != "idle delete" {
					putOnes(t, c, accounts(12)...)
				}
				putOnes(t, c, "other")
				next(tx.Tx)
				tx.Put("out", nil)
				if err := tx.Commit(); errors.Is(err, client.ErrConflict) != (event == "gap and change") {
					t.Errorf("%s, %s, %s: %v", first, event, second, err)
				}
				if _, err := c.Delete(t.Context(), "d/4"); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestRG3_AGapInTheHistoryRepeatsNoRun(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(2), kvtest.WithWatchHistory(2)).Client()
	putOnes(t, c, "d/1")
	for written, wantRuns := range map[string]int{"other": 1, "d/1": 2} {
		runs := 0
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			_, err := pairsOf(tx.Scan(client.Prefix("d/")))
			if runs == 1 {
				putOnes(t, c, written)
			}
			putOnes(t, c, accounts(12)...)
			tx.Put("out", nil)
			return err
		})
		if err != nil || runs != wantRuns {
			t.Errorf("after a write of %s and %d runs: %v", written, runs, err)
		}
	}
}

func TestRG9_GetsOfEverNewerKeysTakeLinearWork(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
	tx, sent := begin(t, c), 0
	for i := range 200 {
		key := fmt.Sprint("k", i)
		putOnes(t, c, key)
		sent += operations(c, func() { number(tx.Tx, key) })
	}
	if _, err := tx.Get("k0"); err != nil || sent > 1000 {
		t.Errorf("200 gets have sent %d: %v", sent, err)
	}
	putOnes(t, c, "k7", "newest")
	if _, err := tx.Get("newest"); !errors.Is(err, client.ErrConflict) {
		t.Errorf("after a change of an early key: %v", err)
	}
}
