package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
)

type closeFunc func() error

func (f closeFunc) Close() error { return f() }

func TestClosersUnwindInReverseAndPastErrors(t *testing.T) {
	var stack closers
	var closed []string
	component := func(name string, err error) closeFunc {
		return func() error { closed = append(closed, name); return err }
	}
	stack.push("first", component("first", syscall.EIO))
	late := stack.reserve("late")
	stack.reserve("never opened")
	stack.push("last", component("last", syscall.ENOSPC))
	late.close = func(context.Context) error { return component("late", nil)() }

	err := stack.unwind(t.Context())
	if want := []string{"last", "late", "first"}; !slices.Equal(closed, want) {
		t.Errorf("closed %v, want %v", closed, want)
	}
	if !errors.Is(err, syscall.EIO) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want both errors", err)
	}
}

func TestAFailedStartReleasesItsListenersAndDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var opened []*bufconn.Listener
		cfg := config.Config{DataDir: "/data", Listen: "n1.test:1", HTTPListen: "n1.test:2", RedisListen: "n1.test:3"}
		deps := Deps{
			FS: vfs.NewMem(), Clock: clock.NewVirtual(), Random: rand.NewChaCha8([32]byte{}), Fatal: func(err error) { t.Error(err) },
			Dial:        func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
			StartGossip: func(gossip.Options) (Gossip, error) { return nil, errors.ErrUnsupported },
			Listen: func(address string) (net.Listener, error) {
				if address == cfg.RedisListen {
					return nil, syscall.EADDRINUSE
				}
				opened = append(opened, bufconn.Listen(1))
				return opened[len(opened)-1], nil
			},
		}
		for range 2 { // the second attempt needs the lock of the directory
			n, err := New(cfg, deps)
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Run(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
				t.Fatalf("got %v, want the address in use", err)
			}
		}
		for i, l := range opened {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := l.DialContext(ctx); err == nil || ctx.Err() != nil {
				t.Errorf("listener %d is still open", i)
			}
			cancel()
		}
	})
}
