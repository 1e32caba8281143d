package client_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

const readDelay = 10 * time.Millisecond

func slowReads(t *testing.T) *client.Client {
	server := kvtest.NewServer(t, kvtest.WithShards(3))
	for _, kind := range []kvtest.Kind{kvtest.Get, kvtest.Scan} {
		server.Delay(kvtest.Match{Kind: kind, Times: kvtest.Forever}, readDelay)
	}
	return server.Client()
}

// The second run reads further than the first in one range, and finds more keys in another.
func TestARepeatedRunFetchesItsReadsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowReads(t)
		for i := range 30 {
			putOnes(t, c, fmt.Sprintf("long/%02d", i))
		}
		runs, seen := 0, 0
		var took time.Duration
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			began := time.Now()
			for i := range 20 {
				seen = number(tx, fmt.Sprint("k", i))
				n, _ := tx.Count(client.Prefix(fmt.Sprint("count/", i, "/"))) // Update reports any error
				pairs, _ := pairsOf(tx.Scan(client.Prefix(fmt.Sprint("d/", i, "/"))))
				seen += int(n) + len(pairs)
			}
			took = time.Since(began)
			for range tx.Scan(client.Prefix("long/")) {
				if runs == 1 {
					break
				}
				seen++
			}
			if runs == 1 {
				putOnes(t, c, "k19", "count/19/a", "d/19/a")
			}
			tx.Put("out", nil)
			return nil
		})
		if err != nil || runs != 2 || seen != 33 || took > readDelay { // only the key of the conflict is read by itself
			t.Errorf("run %d has seen %d keys, and waited for %v: %v", runs, seen, took, err)
		}
	})
}

func TestRG3_WhatWasFetchedAheadIsValidated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, written := range []string{"b", "d/1"} {
			c, runs, seen := slowReads(t), 0, 0
			err := c.Update(t.Context(), func(tx *client.Tx) error {
				runs++
				if runs == 2 {
					putOnes(t, c, written)
				}
				pairs, _ := pairsOf(tx.Scan(client.Prefix("d/"))) // Update reports any error
				seen = number(tx, "b") + len(pairs)
				number(tx, "a")
				if runs == 1 {
					putOnes(t, c, "a")
				}
				tx.Put("out", nil)
				return nil
			})
			if err != nil || runs != 3 || seen != 1 {
				t.Errorf("after a write of %s, run %d has seen %d keys: %v", written, runs, seen, err)
			}
		}
	})
}

// Each run writes a key before it reads it, so it commits only if it reads that key afresh.
func TestFetchingAheadDoesNotStarveALateReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for work, wantRuns := range map[time.Duration]int{time.Second: 2, 0: 3} {
			c, runs := slowReads(t), 0
			err := c.Update(t.Context(), func(tx *client.Tx) error {
				runs++
				number(tx, "a")
				time.Sleep(work)
				putOnes(t, c, "own")
				number(tx, "own")
				number(tx, "z")
				if runs == 1 {
					putOnes(t, c, "z")
				}
				tx.Put("out", nil)
				return nil
			})
			if err != nil || runs != wantRuns {
				t.Errorf("with %v of work, after %d runs: %v", work, runs, err)
			}
		}
	})
}

func TestAScanThatWasFetchedAheadIsUsedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, runs, seen := slowReads(t), 0, ""
		putOnes(t, c, "d/1")
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			seen = ""
			for range 2 {
				for item := range tx.Scan(client.Prefix("d/")) { // Update reports any error
					seen += string(item.Value)
					clear(item.Value)
				}
			}
			number(tx, "z")
			if runs == 1 {
				putOnes(t, c, "z")
			}
			tx.Put("out", nil)
			return nil
		})
		if err != nil || runs != 2 || seen != "11" {
			t.Errorf("run %d has seen %q: %v", runs, seen, err)
		}
	})
}

// One of two scans of a range is fetched before a write, and the other after it.
func TestRG3_EqualScansThatWereFetchedAheadAreEachValidated(t *testing.T) {
	for _, delayKeysOnly := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var delaying atomic.Bool
			c := kvtest.NewServer(t).Client(beforeSends(func(m any) {
				if req, isScan := m.(*kvv1.NodeScanRequest); isScan && req.KeysOnly == delayKeysOnly && delaying.Load() {
					time.Sleep(readDelay)
				}
			}))
			runs, first, second := 0, 0, 0
			err := c.Update(t.Context(), func(tx *client.Tx) error {
				runs++
				keys, _ := pairsOf(tx.Scan(client.Prefix("d/"), client.KeysOnly())) // Update reports any error
				pairs, _ := pairsOf(tx.Scan(client.Prefix("d/")))
				first, second = len(keys), len(pairs)
				number(tx, "a")
				delaying.Store(runs == 1)
				if runs == 1 {
					putOnes(t, c, "a")
					time.AfterFunc(readDelay/2, func() { putOnes(t, c, "d/1") })
				}
				tx.Put("out", nil)
				return nil
			})
			if err != nil || first != 1 || second != 1 {
				t.Errorf("run %d has seen %d and %d keys: %v", runs, first, second, err)
			}
		})
	}
}

// Each call waits while more keys are created than its next run fetches ahead, so its scan has two parts.
func TestTX14_AScanThatWasFetchedAheadKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 40
		server := kvtest.NewServer(t, kvtest.WithShards(3))
		server.Delay(kvtest.Match{Kind: kvtest.Scan, Times: kvtest.Forever}, readDelay)
		server.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, 3*readDelay)
		c := server.Client()
		var callers sync.WaitGroup
		for range calls {
			callers.Go(func() {
				runs := 0
				err := c.Update(t.Context(), func(tx *client.Tx) error {
					runs++
					number(tx, "quota")
					pairs, err := pairsOf(tx.Scan(client.Prefix("d/")))
					tx.Put(fmt.Sprintf("d/%02d", len(pairs)), nil)
					return err
				})
				if err != nil || runs > 2 {
					t.Errorf("a call that takes turns needed %d runs: %v", runs, err)
				}
			})
		}
		callers.Wait()
		n, err := c.Count(t.Context(), client.Prefix("d/"))
		if n != calls || err != nil {
			t.Errorf("the calls created %d keys: %v", n, err)
		}
	})
}

// Each transaction fits, but not if half of its scans have a second part.
func TestFetchingAheadNeverMakesATransactionTooLarge(t *testing.T) {
	const keysPerScan = 9
	for _, tc := range []struct {
		name              string
		gets, scans, puts int
	}{
		{"at the commit", 0, 40, 4},
		{"during the run", 30_400, 70, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := kvtest.NewServer(t)
				server.Delay(kvtest.Match{Kind: kvtest.Scan, Times: kvtest.Forever}, time.Millisecond)
				c := server.Client()
				prefix := func(i int) string { return fmt.Sprintf("%04000d/", i) }
				added := tc.scans / 2 * keysPerScan
				keys := make([]string, tc.gets)
				for i := range keys {
					keys[i] = fmt.Sprint("k", i)
				}
				runs, seen := 0, 0
				err := c.Update(t.Context(), func(tx *client.Tx) error {
					runs++
					seen = 0
					if _, err := tx.GetMany(keys...); err != nil {
						return err
					}
					for i := range tc.scans {
						pairs, _ := pairsOf(tx.Scan(client.Prefix(prefix(i)))) // Update reports any error
						seen += len(pairs)
					}
					for i := 0; runs == 1 && i < added; i++ {
						putOnes(t, c, fmt.Sprint(prefix(i/keysPerScan), i))
					}
					if tc.puts == 0 {
						number(tx, prefix(0)+"0") // which ends the first run
					}
					for i := range tc.puts {
						tx.Put(fmt.Sprint("out/", i), make([]byte, 950_000))
					}
					return nil
				})
				if err != nil || seen != added {
					t.Errorf("run %d has seen %d keys: %v", runs, seen, err)
				}
			})
		})
	}
}

// Each function fits into a reservation, but not after a fetch whose results it cannot use.
func TestFetchingAheadInVainDoesNotCostAReservation(t *testing.T) {
	const work = 700 * time.Millisecond
	for _, tc := range []struct {
		name string
		read time.Duration
		fn   func(tx *client.Tx)
		opts []client.WriteOption
	}{
		{"too old", 200 * time.Millisecond, func(tx *client.Tx) {
			number(tx, "busy")
			time.Sleep(work)
			number(tx, "quiet")
		}, nil},
		{"not of one moment", 120 * time.Millisecond, func(tx *client.Tx) {
			number(tx, "quiet")
			number(tx, "busy")
			time.Sleep(work)
		}, []client.WriteOption{client.ConsistentReads()}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := kvtest.NewServer(t)
				c, other := server.Client(), server.Client()
				putOnes(t, c, "quiet", "busy")
				server.Delay(kvtest.Match{Kind: kvtest.Get, Key: "quiet", Times: kvtest.Forever}, tc.read)
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				var writer sync.WaitGroup
				writer.Go(func() {
					for ctx.Err() == nil {
						other.Put(ctx, "busy", []byte("1")) // it may have to wait, and ends with the test
						time.Sleep(50 * time.Millisecond)
					}
				})
				runs := 0
				err := c.Update(ctx, func(tx *client.Tx) error {
					runs++
					tc.fn(tx)
					tx.Put("busy", []byte("2"))
					return nil
				}, tc.opts...)
				cancel()
				writer.Wait()
				if err != nil || runs != 5 {
					t.Errorf("after %d runs: %v", runs, err)
				}
			})
		})
	}
}

// Only fetching ahead makes the function fast. Its second run pauses until the results are too old.
func TestFetchingAheadResumesIfARunIsSlowWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowReads(t)
		var slow []bool
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			began := time.Now()
			number(tx, "k0")
			if len(slow) == 1 {
				time.Sleep(2 * time.Second)
			}
			for i := range 120 {
				number(tx, fmt.Sprint("k", i))
			}
			slow = append(slow, time.Since(began) > time.Second)
			if len(slow) < 4 {
				putOnes(t, c, "k0")
			}
			tx.Put("out", nil)
			return nil
		})
		if err != nil || !slices.Equal(slow, []bool{true, true, true, false}) {
			t.Errorf("whether each run was slow: %v: %v", slow, err)
		}
	})
}

// A result that comes too late for the run, or too early for the function, would be read twice.
func TestFetchingAheadInVainIsNotRepeated(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		work, read, timeout  time.Duration
		conflicts, wantReads int
	}{
		{"too late", 0, 900 * time.Millisecond, 3500 * time.Millisecond, 1, 2},
		{"too early", 350 * time.Millisecond, 300 * time.Millisecond, 10 * time.Second, 2, 4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := kvtest.NewServer(t)
				reads := server.Delay(kvtest.Match{Kind: kvtest.Get, Key: "quiet", Times: kvtest.Forever}, tc.read)
				c := server.Client(client.WithTimeout(tc.timeout))
				runs := 0
				err := c.Update(t.Context(), func(tx *client.Tx) error {
					runs++
					number(tx, "busy")
					time.Sleep(tc.work)
					number(tx, "quiet")
					if runs <= tc.conflicts {
						putOnes(t, c, "busy")
					}
					tx.Put("out", nil)
					return nil
				})
				if err != nil || reads.Hits() != tc.wantReads {
					t.Errorf("%d runs have read the key %d times: %v", runs, reads.Hits(), err)
				}
			})
		})
	}
}

// The second run does not need the keys that took long in the first, and that no longer answer.
func TestFetchingAheadLeavesTimeForTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := kvtest.NewServer(t)
		const targets = 18
		server.Delay(kvtest.Match{Kind: kvtest.Get, Prefix: "target/0/", Times: targets}, 100*time.Millisecond)
		c := server.Client()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := c.Update(ctx, func(tx *client.Tx) error {
			pointer := number(tx, "pointer")
			for i := range targets {
				number(tx, fmt.Sprint("target/", pointer, "/", i))
			}
			if pointer == 0 {
				putOnes(t, c, "pointer")
				server.Delay(kvtest.Match{Kind: kvtest.Get, Prefix: "target/0/", Times: kvtest.Forever}, 10*time.Second)
			}
			tx.Put("out", nil)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
