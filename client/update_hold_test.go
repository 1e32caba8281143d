package client_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestRG5_AHoldExpectsTheWritesOfTheLastRunThatHadAny(t *testing.T) {
	var expected atomic.Value
	c := kvtest.NewServer(t).Client(beforeSends(func(m any) {
		if req, isHold := m.(*kvv1.HoldRequest); isHold {
			expected.Store(fmt.Sprintf("%s", req.Writes))
		}
	}))
	runs := 0
	err := c.Update(t.Context(), func(tx *client.Tx) error {
		runs++
		_, err := tx.Count(client.Prefix("d/"))
		if runs < 3 {
			putOnes(t, c, "d/1")
		}
		if runs == 1 {
			tx.Put("out", nil)
		} else {
			number(tx, "d/1") // which ends the second run
		}
		return err
	})
	if got := expected.Load(); got != "[out]" || err != nil {
		t.Errorf("the hold expects writes of %v: %v", got, err)
	}
}

// The second run finds more keys than it has fetched ahead, so its scan has two parts. Nodes recognize a
// repeated hold by its ranges, which therefore must not depend on where a scan was divided.
func TestAHoldNamesAScanThatWasFetchedAheadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held []string
		server := kvtest.NewServer(t)
		server.Delay(kvtest.Match{Kind: kvtest.Scan, Times: kvtest.Forever}, readDelay)
		c := server.Client(recordHeldRanges(&held))
		runs := 0
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			number(tx, "quota")
			_, err := pairsOf(tx.Scan(client.Prefix("d/")))
			for i := 0; runs < 3 && i < 30; i++ {
				putOnes(t, c, "quota", fmt.Sprintf("d/%02d", i))
			}
			tx.Put("out", nil)
			return err
		})
		if !slices.Equal(held, []string{"d/", "quota"}) || err != nil {
			t.Errorf("the held ranges begin at %q: %v", held, err)
		}
	})
}

// The second run fails as it begins the second part of its scan, because the quota has changed.
func TestAHoldNamesAScanThatWasFetchedAheadOnceIfItsRestFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held []string
		server := kvtest.NewServer(t)
		server.Delay(kvtest.Match{Kind: kvtest.Scan, Times: kvtest.Forever}, readDelay)
		c := server.Client(recordHeldRanges(&held))
		runs := 0
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			number(tx, "quota")
			for _, err := range tx.Scan(client.Prefix("d/")) {
				if err != nil {
					return err
				}
				if runs == 2 {
					putOnes(t, c, "quota", "d/last")
				}
			}
			for i := 0; runs == 1 && i < 30; i++ {
				putOnes(t, c, fmt.Sprintf("d/%02d", i))
			}
			tx.Put("out", nil)
			return nil
		})
		if !slices.Equal(held, []string{"d/", "quota"}) || err != nil {
			t.Errorf("the held ranges begin at %q: %v", held, err)
		}
	})
}

// recordHeldRanges appends the first key of each range that the client asks to hold.
func recordHeldRanges(held *[]string) client.Option {
	return beforeSends(func(m any) {
		if req, isHold := m.(*kvv1.HoldRequest); isHold {
			for _, keys := range req.Ranges {
				*held = append(*held, string(keys.From))
			}
		}
	})
}

// beforeSends calls a function with each message of a stream, before that is sent.
func beforeSends(f func(m any)) client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return observedStream{stream, f}, err
		}))
}

type observedStream struct {
	grpc.ClientStream
	before func(m any)
}

func (s observedStream) SendMsg(m any) error {
	s.before(m)
	return s.ClientStream.SendMsg(m)
}
