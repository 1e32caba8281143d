package client_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// twins are the keys a and b, which are always written together.
type twins struct {
	t      *testing.T
	server *kvtest.Server
	c      *client.Client
}

func withTwins(t *testing.T, test func(*testing.T, twins)) {
	synctest.Test(t, func(t *testing.T) {
		server := kvtest.NewServer(t, kvtest.WithShards(1))
		w := twins{t, server, server.Client()}
		w.write()
		test(t, w)
	})
}

func (w twins) write() {
	if _, err := w.c.Txn().Then(client.OpAdd("a", 1), client.OpAdd("b", 1)).Commit(w.t.Context(), client.CrossSlot()); err != nil {
		w.t.Error(err)
	}
}

// writeDuringGet delays the next get of a key, and writes the twins shortly before it ends.
func (w twins) writeDuringGet(key string) {
	w.server.Delay(kvtest.Match{Kind: kvtest.Get, Key: key}, readDelay)
	time.AfterFunc(readDelay*9/10, w.write)
}

// read makes one GetMany for each group of keys, and fails the test if the twins differ.
func (w twins) read(tx *client.Tx, groups ...string) error {
	values := make(map[string]string)
	for _, group := range groups {
		results, err := tx.GetMany(strings.Fields(group)...)
		if err != nil {
			return err
		}
		for _, r := range results {
			values[r.Item.Key] = string(r.Item.Value)
		}
	}
	if values["a"] != values["b"] {
		w.t.Errorf("the gets of %q have seen a=%s and b=%s", groups, values["a"], values["b"])
	}
	return nil
}

func TestRG9_TheKeysOfOneGetManyShowOneMoment(t *testing.T) {
	for _, largeValues := range []int{0, 9} { // nine are too large for a transaction
		withTwins(t, func(t *testing.T, w twins) {
			keys := "a b"
			for i := range largeValues {
				keys += fmt.Sprint(" large", i)
				mustPut(t, w.c, fmt.Sprint("large", i), strings.Repeat("v", 1<<20-100))
			}
			w.writeDuringGet("b")
			if err := w.c.View(t.Context(), func(tx *client.Tx) error { return w.read(tx, keys) }); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRG9_AWriteDuringAValidationFollowsTheMoment(t *testing.T) {
	withTwins(t, func(t *testing.T, w twins) {
		putOnes(t, w.c, "first")
		tx := begin(t, w.c)
		number(tx.Tx, "first")
		w.write()
		w.writeDuringGet("first") // which the get of a validates
		if err := w.read(tx.Tx, "a", "b"); !errors.Is(err, client.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
	})
}

// The first run reads the keys z and a, and in one case b. The second run starts with those.
func TestRG9_WhatWasFetchedAheadShowsTheMomentOfItsRun(t *testing.T) {
	for _, c := range []struct {
		duringFetch bool
		reads       []string
	}{
		{true, []string{"a", "b"}},
		{false, []string{"b", "a"}},
		{false, []string{"a b"}},
	} {
		withTwins(t, func(t *testing.T, w twins) {
			runs := 0
			err := w.c.Update(t.Context(), func(tx *client.Tx) error {
				runs++
				tx.Put("out", nil)
				if runs == 2 && !c.duringFetch {
					w.write()
				}
				if runs > 1 {
					return w.read(tx, c.reads...)
				}
				number(tx, "z")
				number(tx, "a")
				if c.duringFetch {
					number(tx, "b")
					w.writeDuringGet("b")
				}
				putOnes(t, w.c, "z")
				return nil
			})
			if err != nil || runs < 2 {
				t.Errorf("%+v: after %d runs: %v", c, runs, err)
			}
		})
	}
}

// The snapshots of the second run have only the shard that the first run has read.
func TestRG9_AViewMayScanBeyondTheShardsOfItsSnapshots(t *testing.T) {
	for name, read := range map[string]func(*client.Tx) (int, error){
		"scan": func(tx *client.Tx) (int, error) {
			pairs, err := pairsOf(tx.Scan(client.All()))
			return len(pairs), err
		},
		"count": func(tx *client.Tx) (int, error) {
			n, err := tx.Count(client.All())
			return int(n), err
		},
	} {
		c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
		runs, seen := 0, 0
		err := c.View(t.Context(), func(tx *client.Tx) (err error) {
			runs++
			if runs > 1 {
				seen, err = read(tx)
				return err
			}
			_, countErr := tx.Count(client.Prefix("{t}/"))
			putOnes(t, c, "{t}/key", "a", "b")
			_, getErr := tx.Get("{t}/key")
			return errors.Join(countErr, getErr)
		})
		if err != nil || seen != 3 {
			t.Errorf("%s: run %d has seen %d keys: %v", name, runs, seen, err)
		}
	}
}

func TestRG9_AFunctionRunsAgainWhateverItMakesOfAConflict(t *testing.T) {
	for name, react := range map[string]func([]client.GetResult, error) error{
		"ignores":  func([]client.GetResult, error) error { return nil },
		"replaces": func(_ []client.GetResult, err error) error { return fmt.Errorf("no twin: %v", err) },
		"panics":   func(results []client.GetResult, _ error) error { return results[0].Err },
	} {
		withTwins(t, func(t *testing.T, w twins) {
			for _, call := range []func(func(*client.Tx) error) error{
				func(fn func(*client.Tx) error) error { return w.c.Update(t.Context(), fn) },
				func(fn func(*client.Tx) error) error { return w.c.View(t.Context(), fn) },
			} {
				runs := 0
				err := call(func(tx *client.Tx) error {
					runs++
					number(tx, "a")
					if runs == 1 {
						w.write()
					}
					if results, err := tx.GetMany("b"); err != nil {
						return react(results, err)
					}
					return w.read(tx, "a b")
				})
				if err != nil || runs != 2 {
					t.Errorf("a function that %s: after %d runs: %v", name, runs, err)
				}
			}
		})
	}
}

func TestAPanicWithoutAConflictReachesTheCaller(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("Update has returned")
		}
	}()
	_ = kvtest.NewServer(t).Client().Update(t.Context(), func(*client.Tx) error { panic("a bug") })
}

func accounts(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("account/%03d", i))
	}
	return keys
}

func TestRG9_QuietKeysAreReadOnce(t *testing.T) {
	c, keys := kvtest.NewServer(t, kvtest.WithShards(6)).Client(), accounts(20)
	putOnes(t, c, keys...)
	for range 2 { // the second call knows the versions of the first one's commit
		before := c.Stats().Operations
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			for _, key := range keys {
				add(tx, key, 1)
			}
			return nil
		})
		if sent := c.Stats().Operations - before; err != nil || sent != 21 {
			t.Errorf("20 gets and a commit took %d operations: %v", sent, err)
		}
	}
}

func TestRG9_AFunctionThatGetsManyBusyKeysFinishes(t *testing.T) {
	for _, name := range []string{"Update", "Update without writes", "View"} {
		synctest.Test(t, func(t *testing.T) {
			server, keys := kvtest.NewServer(t, kvtest.WithShards(3)), accounts(200)
			c, writer := server.Client(), server.Client()
			putOnes(t, c, keys...)
			ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
			var writing sync.WaitGroup
			defer writing.Wait()
			defer stop()
			writing.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					_, _ = writer.Txn().Then(client.OpAdd(keys[i*7%200], 1), client.OpAdd(keys[(i*13+1)%200], -1)).Commit(ctx, client.CrossSlot())
					time.Sleep(time.Millisecond)
				}
			})
			sum := func(tx *client.Tx) error {
				total := 0
				for _, key := range keys {
					time.Sleep(2 * time.Millisecond)
					item, err := tx.Get(key)
					if err != nil {
						return err
					}
					n, _ := strconv.Atoi(string(item.Value))
					total += n
				}
				if total != len(keys) {
					t.Errorf("%s has seen a sum of %d", name, total)
				}
				if name == "Update" {
					tx.Put("sum", nil)
				}
				return nil
			}
			var err error
			if name == "View" {
				err = c.View(ctx, sum)
			} else {
				err = c.Update(ctx, sum)
			}
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
