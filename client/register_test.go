package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

const registerTTL = 3 * time.Second

// registry is a server with a client that registers keys and one that looks at them.
type registry struct {
	*kvtest.Server
	t            *testing.T
	owner, other *client.Client
}

func withRegistry(t *testing.T, test func(t *testing.T, r registry), opts ...client.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		test(t, registry{s, t, s.Client(opts...), s.Client()})
	})
}

func (r registry) register(key, value string, opts ...client.RegisterOption) *client.Registration {
	r.t.Helper()
	reg, err := r.owner.Register(r.t.Context(), key, []byte(value), registerTTL, opts...)
	r.must(reg, err)
	return reg
}

func (r registry) must(_ any, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// want checks a key, which is described as "absent", "VALUE" or "VALUE ephemeral".
func (r registry) want(key, want string) {
	r.t.Helper()
	item, err := r.other.Get(r.t.Context(), key)
	got := string(item.Value)
	switch {
	case errors.Is(err, client.ErrNotFound):
		got = "absent"
	case err != nil:
		r.t.Fatal(err)
	case item.Ephemeral:
		got += " ephemeral"
	}
	if got != want {
		r.t.Fatalf("%s is %q, want %q", key, got, want)
	}
}

func (r registry) wantEnded(reg *client.Registration, kind error) {
	r.t.Helper()
	select {
	case <-reg.Done():
	default:
		r.t.Fatalf("the registration of %s has not ended", reg.Key())
	}
	if !errors.Is(reg.Err(), kind) {
		r.t.Fatalf("the registration of %s ended with %v, want %v", reg.Key(), reg.Err(), kind)
	}
}

// expire cuts the owner off until its keys are gone.
func (r registry) expire() (reconnect func()) {
	reconnect = r.Disconnect(r.owner)
	time.Sleep(registerTTL + time.Second)
	return reconnect
}

func TestRegister_WatchersSeeOnlyRealChanges(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		ctx, cancel := context.WithCancel(t.Context())
		var seen []string
		go func() {
			for batch, err := range r.other.Watch(ctx, client.Prefix("")) {
				for _, e := range batch.Events {
					seen = append(seen, fmt.Sprint(e.Type, " ", e.Key, " ", string(e.Value), " ", err))
				}
			}
		}()
		synctest.Wait()
		a := r.register("a", "1")
		time.Sleep(time.Minute)
		r.must(nil, a.Set(ctx, []byte("2")))
		r.want("a", "2 ephemeral")
		r.must(nil, a.Close(ctx))
		r.wantEnded(a, client.ErrClosed)
		r.register("a", "3")
		r.expire()
		cancel()
		synctest.Wait()
		if want := "[put a 1 <nil> put a 2 <nil> delete a  <nil> put a 3 <nil> expire a  <nil>]"; fmt.Sprint(seen) != want {
			t.Errorf("the watcher saw %v, want %v", seen, want)
		}
	})
}

func TestRegister_KeepAlivesDoNotGrowWithTheKeys(t *testing.T) {
	var calls, bytes atomic.Int64
	count := grpc.WithUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, request, response, conn, opts...)
		calls.Add(1)
		bytes.Store(int64(proto.Size(request.(proto.Message)) + proto.Size(response.(proto.Message))))
		return err
	})
	withRegistry(t, func(t *testing.T, r registry) {
		for i := range 200 {
			r.register(fmt.Sprint("k", i), "v")
		}
		time.Sleep(registerTTL + time.Millisecond)
		before, operations := calls.Load(), r.owner.Stats().Operations
		time.Sleep(10 * registerTTL)
		if n := calls.Load() - before; n != 30 || bytes.Load() > 80 || r.owner.Stats().Operations != operations {
			t.Errorf("%d calls of %d bytes and %d operations in ten TTLs", n, bytes.Load(), r.owner.Stats().Operations-operations)
		}
		r.must(nil, r.owner.Close())
		if n, err := r.other.Count(t.Context(), client.Prefix("k")); n != 0 || err != nil {
			t.Errorf("%d keys are left after Close: %v", n, err)
		}
	}, client.WithDialOptions(count))
}

func TestRegister_EachKeyHasItsOwnTTL(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		r.must(r.owner.Register(t.Context(), "{a}long", []byte("v"), 10*registerTTL))
		r.register("{a}short", "v")
		time.Sleep(2 * registerTTL)
		r.want("{a}short", "v ephemeral")
		r.expire()
		r.want("{a}short", "absent")
		r.want("{a}long", "v ephemeral")
		time.Sleep(9 * registerTTL)
		r.want("{a}long", "absent")
	})
}

func TestEK6_LostKeysAreRestoredButNeverTakenFromOthers(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		var restores atomic.Int32
		free := r.register("free", "old", client.OnRestore(func() { restores.Add(1) }))
		r.must(nil, free.Set(t.Context(), []byte("new")))
		taken, once := r.register("taken", "mine"), r.register("once", "v", client.WithoutRestore())
		reconnect := r.expire()
		r.want("free", "absent")
		r.must(r.other.Register(t.Context(), "taken", []byte("theirs"), registerTTL, client.Exclusive()))
		reconnect()
		time.Sleep(registerTTL)
		r.want("free", "new ephemeral")
		r.want("taken", "theirs ephemeral")
		r.want("once", "absent")
		r.wantEnded(taken, client.ErrKeyLost)
		r.wantEnded(once, client.ErrKeyLost)

		r.must(r.other.Delete(t.Context(), "free"))
		time.Sleep(registerTTL)
		r.want("free", "new ephemeral")
		if restores.Load() != 2 || free.Err() != nil {
			t.Errorf("%d restores, want 2; the registration's error is %v", restores.Load(), free.Err())
		}
	})
}

func TestEK6_CloseAndSetLeaveOtherWritersKeysAlone(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		closed, set := r.register("closed", "mine"), r.register("set", "mine")
		r.register("left", "mine")
		r.must(r.other.Put(t.Context(), "closed", []byte("theirs")))
		r.must(r.other.Put(t.Context(), "set", []byte("theirs")))
		r.must(r.other.Register(t.Context(), "left", []byte("theirs"), registerTTL))
		r.must(nil, closed.Close(t.Context()))
		if err := set.Set(t.Context(), []byte("again")); !errors.Is(err, client.ErrKeyLost) {
			t.Errorf("Set of a replaced key: %v", err)
		}
		r.must(nil, r.owner.Close())
		time.Sleep(10 * registerTTL)
		r.want("closed", "theirs")
		r.want("set", "theirs")
		r.want("left", "theirs ephemeral")
	})
}

func TestRegister_FailedCallsLeaveNoKeyBehind(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		r.register("stays", "v")
		unclosed := r.register("unclosed", "v")
		r.FailNext(kvtest.Match{Key: "unclosed"}, client.ErrInvalid)
		if err := unclosed.Close(t.Context()); !errors.Is(err, client.ErrInvalid) {
			t.Fatalf("Close: %v", err)
		}
		r.Delay(kvtest.Match{Key: "late"}, time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		time.AfterFunc(time.Millisecond, cancel)
		if _, err := r.owner.Register(ctx, "late", []byte("v"), registerTTL); !errors.Is(err, client.ErrInDoubt) {
			t.Fatalf("Register: %v", err)
		}
		time.Sleep(2 * registerTTL)
		r.want("unclosed", "absent")
		r.want("late", "absent")
		r.want("stays", "v ephemeral")
	})
}

func TestRegister_RefusedKeepAlivesEndTheRegistration(t *testing.T) {
	refuse := grpc.WithUnaryInterceptor(func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
		return status.Error(codes.PermissionDenied, "the user is disabled")
	})
	withRegistry(t, func(t *testing.T, r registry) {
		reg := r.register("k", "v")
		time.Sleep(registerTTL / 2)
		r.must(nil, reg.Err())
		time.Sleep(registerTTL)
		r.wantEnded(reg, client.ErrKeyLost)
		r.want("k", "absent")
	}, client.WithDialOptions(refuse))
}

func TestRegister_OtherWrites(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		ctx := t.Context()
		for _, key := range []string{"put", "keep", "add", "expire", "persist", "txn"} {
			r.register(key, "1")
		}
		r.must(r.other.Put(ctx, "put", []byte("2")))
		r.must(r.other.Put(ctx, "keep", []byte("2"), client.KeepTTL()))
		r.must(r.other.Add(ctx, "add", 1))
		r.must(r.other.Expire(ctx, "expire", time.Hour))
		r.must(r.other.Persist(ctx, "persist"))
		r.must(r.other.Txn().Then(client.OpPut("txn", []byte("2")), client.OpAdd("add", 1)).Commit(ctx, client.CrossSlot()))
		r.want("keep", "2 ephemeral")
		r.want("add", "3 ephemeral")
		r.expire()
		for key, want := range map[string]string{"put": "2", "txn": "2", "keep": "absent", "add": "absent", "expire": "absent", "persist": "absent"} {
			r.want(key, want)
		}
	})
}

func TestRegister_EvictionRevokesCacheLeases(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		r.other = r.Client(client.WithCache(1<<20), client.WithLeases("a/"))
		r.register("a/1", "v")
		r.Disconnect(r.owner)
		for range 20 {
			r.want("a/1", "v ephemeral")
			time.Sleep(50 * time.Millisecond)
		}
		for deadline := time.Now().Add(registerTTL); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
			_, _ = r.other.Get(t.Context(), "a/1") // keeps the lease in use
		}
		r.want("a/1", "absent")
		if s := r.other.Stats(); s.LeaseHits == 0 || s.LeaseRevocations == 0 {
			t.Errorf("%d hits under a lease and %d revocations", s.LeaseHits, s.LeaseRevocations)
		}
	})
}

func TestRegister_Refusals(t *testing.T) {
	withRegistry(t, func(t *testing.T, r registry) {
		r.register("mine", "v")
		r.must(r.other.Put(t.Context(), "theirs", nil))
		for _, tc := range []struct {
			key  string
			ttl  time.Duration
			opts []client.RegisterOption
			want error
		}{
			{"k", client.MinEphemeralTTL - 1, nil, client.ErrInvalid},
			{"k", client.MaxEphemeralTTL + 1, nil, client.ErrInvalid},
			{"", registerTTL, nil, client.ErrInvalid},
			{"mine", registerTTL, nil, client.ErrInvalid},
			{"mine", registerTTL, []client.RegisterOption{client.Exclusive()}, client.ErrConditionFailed},
			{"theirs", registerTTL, []client.RegisterOption{client.Exclusive()}, client.ErrConditionFailed},
			{"shortest", client.MinEphemeralTTL, nil, nil},
			{"longest", client.MaxEphemeralTTL, nil, nil},
		} {
			if _, err := r.owner.Register(t.Context(), tc.key, nil, tc.ttl, tc.opts...); !errors.Is(err, tc.want) {
				t.Errorf("%q for %v: %v, want %v", tc.key, tc.ttl, err, tc.want)
			}
		}
		owner := make([]byte, 16)
		ephemeral := kvv1.Expiry_EXPIRY_WITH_OWNER
		for name, request := range map[string]*kvv1.PutRequest{
			"no owner":    {Expiry: ephemeral, TtlUs: 3e6},
			"short owner": {Expiry: ephemeral, TtlUs: 3e6, Owner: owner[1:]},
			"short TTL":   {Expiry: ephemeral, TtlUs: 1e6, Owner: owner},
			"only owner":  {Owner: owner},
		} {
			request.Key = []byte("raw")
			if _, err := r.Put(t.Context(), request); err == nil {
				t.Errorf("a put with %s was accepted", name)
			}
		}
		r.must(nil, r.owner.Close())
		if _, err := r.owner.Register(t.Context(), "k", nil, registerTTL); !errors.Is(err, client.ErrClosed) {
			t.Errorf("Register after Close: %v", err)
		}
	})
}

func TestEK3_ASlowNodeStillHearsKeepAlives(t *testing.T) {
	slow := grpc.WithUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		select {
		case <-time.After(registerTTL / 2): // longer than a round
		case <-ctx.Done():
		}
		return invoke(ctx, method, request, response, conn, opts...)
	})
	withRegistry(t, func(t *testing.T, r registry) {
		r.register("k", "v", client.WithoutRestore())
		time.Sleep(5 * registerTTL)
		r.want("k", "v ephemeral")
	}, client.WithDialOptions(slow))
}
