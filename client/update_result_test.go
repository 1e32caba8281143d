package client_test

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestACommitReportsItsVersionsAndSums(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
	for _, tag := range []string{"", "{one slot}"} {
		putOnes(t, c, tag+"blind", tag+"read")
		var r client.TxnResult
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			tx.Add(tag+"blind", 2)
			tx.Add(tag+"read", 3)
			number(tx, tag+"read")
			tx.Put(tag+"put", []byte("4"))
			tx.Add(tag+"put", 1)
			return nil
		}, client.WithResult(&r))
		if err != nil || !r.Succeeded || len(r.Results) != 3 {
			t.Fatalf("%+v: %v", r, err)
		}
		for i, got := range r.Results {
			if item, err := c.Get(t.Context(), got.Key); err != nil || got.Version != item.Version || got.Number != int64(3+i) {
				t.Errorf("the result is %+v, and the key %+v: %v", got, item, err)
			}
		}
	}
}

func TestAWriteAfterCommitIsReported(t *testing.T) {
	var log bytes.Buffer
	c := kvtest.NewServer(t).Client(client.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))))
	tx := begin(t, c)
	tx.Add("counter", 1)
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	tx.Put("late", nil)
	tx.Add("counter", 1)
	if !errors.Is(tx.Err(), client.ErrTxDone) || strings.Count(log.String(), "already ended") != 2 {
		t.Errorf("the error is %v, and the log has %q", tx.Err(), &log)
	}
}
