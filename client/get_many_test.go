package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// operations returns how many a call has sent.
func operations(c *client.Client, call func()) int {
	before := c.Stats().Operations
	call()
	return int(c.Stats().Operations - before)
}

func TestRG9_AGetManyOfQuietKeysTakesOneRound(t *testing.T) {
	for _, shards := range []int{1, 6} {
		server, keys := kvtest.NewServer(t, kvtest.WithShards(shards)), accounts(20)
		reader, writer := server.Client(), server.Client()
		putOnes(t, writer, keys[:10]...)
		for _, state := range []string{"new", "idle while other keys were written"} {
			sent := operations(reader, func() { shown(reader.GetMany(t.Context(), keys)) })
			if sent != len(keys) {
				t.Errorf("%d shards: a client that was %s has sent %d gets", shards, state, sent)
			}
			putOnes(t, writer, accounts(60)[20:]...)
		}
	}
}

func TestRG9_KeysOfOneShardAreReadOnceHoweverNewTheyAre(t *testing.T) {
	server, keys := kvtest.NewServer(t, kvtest.WithShards(1)), accounts(20)
	reader, writer := server.Client(), server.Client()
	putOnes(t, reader, "first")
	for name, read := range map[string]func(){
		"GetMany": func() { shown(reader.GetMany(t.Context(), keys)) },
		"Begin": func() {
			tx := begin(t, reader)
			for _, key := range keys {
				number(tx.Tx, key)
				putOnes(t, writer, "unrelated")
			}
		},
	} {
		putOnes(t, writer, keys[:10]...)
		if sent := operations(reader, read); sent != len(keys) {
			t.Errorf("%s has sent %d gets", name, sent)
		}
	}
}

func TestAPiecewiseGetManyReadsEachKeyOnce(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.set(x, "1", y, "1")
		held := s.hold(y)
		result := start(func() string { return shown(s.caller.GetMany(t.Context(), []string{x, y}, client.Piecewise())) })
		s.set(x, "2", y, "2")
		release(held)
		if got := result(); got != "1 2" {
			t.Errorf("read %q", got)
		}
	})
}

func TestRG9_AGetManyOfBusyKeysKeepsItsOptionsAndHasNoLimit(t *testing.T) {
	for _, largeValues := range []int{0, 9} { // nine exceed a transaction
		onStage(t, func(t *testing.T, s *stage) {
			keys := []string{x, y, ""}
			for i := range largeValues {
				keys = append(keys, fmt.Sprint("large", i))
				mustPut(t, s.other, keys[3+i], strings.Repeat("v", 1<<20-100))
			}
			for _, opts := range [][]client.ReadOption{nil, {client.KeysOnly()}} {
				keysOnly := opts != nil
				var results []client.GetResult
				var err error
				var last string
				s.keepChanging(func() string {
					results, err = s.caller.GetMany(t.Context(), keys, opts...)
					return ""
				}, func(round int) {
					last = fmt.Sprint(round)
					s.set(x, last, y, last)
				})
				if keysOnly {
					last = ""
				}
				if got := shown(results[:2], nil); got != last+" "+last || results[0].Item.Version == 0 || !errors.Is(results[2].Err, client.ErrInvalid) || err == nil {
					t.Errorf("%d large values, keys only %t: read %q, %v", largeValues, keysOnly, got, err)
				}
			}
		})
	}
}

func TestRG9_ASilentShardFailsOnlyItsOwnKeys(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		_, _ = s.caller.Get(t.Context(), z) // so its hello precedes the write
		s.set(x, "1", y, "1")
		defer s.Delay(kvtest.Match{Kind: kvtest.Get, Key: z, Times: kvtest.Forever}, time.Hour).Lift()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		results, _ := s.caller.GetMany(ctx, []string{x, y, z})
		if got := shown(results[:2], errors.Join(results[0].Err, results[1].Err)); got != "1 1" || !errors.Is(results[2].Err, client.ErrTimeout) {
			t.Errorf("read %q and %v", got, results[2].Err)
		}
	})
}

func TestRG9_ALeasedKeyShowsTheMomentOfTheOthers(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		c := s.Client(client.WithCache(1<<20), client.WithLeases(x))
		s.set(x, "1", y, "1")
		for item := (client.Item{}); item.Served.By != client.ServedByLease; synctest.Wait() {
			item, _ = c.Get(t.Context(), x)
			time.Sleep(10 * time.Millisecond)
		}
		read := func() string { return shown(c.GetMany(t.Context(), []string{x, y})) }
		if sent := operations(c, func() { read() }); sent != 1 {
			t.Errorf("%d gets were sent beside the leased key", sent)
		}
		held := s.hold(y)
		result := start(read)
		s.set(x, "2", y, "2")
		release(held)
		if got := result(); got != "2 2" {
			t.Errorf("read %q", got)
		}
	})
}
