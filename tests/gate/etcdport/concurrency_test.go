package etcdport

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// The messages are encoded by hand, so that the field numbers do not come from the code under test.

// queueMessage has the values in fields from 1 on.
func queueMessage(values ...any) *emptypb.Empty {
	var b []byte
	for i, value := range values {
		if number, ok := value.(int); ok {
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType), uint64(number))
		} else {
			b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), value.(string))
		}
	}
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown(b)
	return m
}

// queueResult returns the second field of a response.
func queueResult(res *emptypb.Empty) (second string) {
	for b := []byte(res.ProtoReflect().GetUnknown()); len(b) > 0; {
		number, _, tag := protowire.ConsumeTag(b)
		value, size := protowire.ConsumeString(b[tag:])
		if number == 2 {
			second = value
		}
		b = b[tag+size:]
	}
	return second
}

func (c caller) queueCall(ctx context.Context, method string, values ...any) (string, error) {
	res := new(emptypb.Empty)
	err := c.conn.Invoke(ctx, method, queueMessage(values...), res)
	return queueResult(res), err
}

// queueWait starts a call that must wait, and delivers its result or the text of its error.
func (c caller) queueWait(ctx context.Context, t *testing.T, method string, values ...any) <-chan string {
	t.Helper()
	done := make(chan string, 1)
	go func() {
		result, err := c.queueCall(ctx, method, values...)
		done <- result + status.Convert(err).Message()
	}()
	time.Sleep(time.Second)
	if len(done) > 0 {
		t.Fatalf("%s has not waited: %q", method, <-done)
	}
	return done
}

func queueWantError(t *testing.T, want string) func(string, error) {
	return func(_ string, err error) {
		t.Helper()
		if s := status.Convert(err); s.Code() != codes.Unknown || s.Message() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestALockIsGrantedInTheOrderOfItsKeys(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		const lock, unlock = "/v3lockpb.Lock/Lock", "/v3lockpb.Lock/Unlock"
		ctx := t.Context()
		for id := range int64(4) {
			c.leaseWithKeys(t, 10+id, 60, 0)
		}
		queueWantError(t, "etcdserver: requested lease not found")(c.queueCall(ctx, lock, "l", 9))
		must(c.Put(ctx, &pb.PutRequest{Key: []byte("l/a"), Lease: 10})) // as etcd's client would
		if key := must(c.queueCall(ctx, lock, "l", 10)); key != "l/a" {
			t.Errorf("the holder locks again as %q", key)
		}
		impatient, giveUp := context.WithCancel(ctx)
		c.queueWait(impatient, t, lock, "l", 11)
		expired := c.queueWait(ctx, t, lock, "l", 12)
		last := c.queueWait(ctx, t, lock, "l", 13)
		giveUp()
		must(c.leases().LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 12}))
		time.Sleep(time.Second)
		c.leaseWantKeys(t, 2, "after two callers have left")
		if len(last) > 0 {
			t.Fatal("the lock has two holders")
		}
		must(c.queueCall(ctx, unlock, "l/a"))
		if got := <-expired + ", " + <-last; got != "mutex: session is expired, l/d" {
			t.Errorf("the waiters got %s", got)
		}
		must(c.queueCall(ctx, lock, "without a lease"))
	})
}

func TestAnElectionIsObservedThroughItsLeaders(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		const election = "/v3electionpb.Election/"
		ctx := t.Context()
		c.leaseWithKeys(t, 1, 60, 0)
		c.leaseWithKeys(t, 2, 60, 0)
		queueWantError(t, "election: no leader")(c.queueCall(ctx, election+"Leader", "e"))
		queueWantError(t, `"leader" field must be provided`)(c.queueCall(ctx, election+"Resign"))
		stream := must(c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, election+"Observe"))
		_ = stream.SendMsg(queueMessage("e")) // RecvMsg has the error
		time.Sleep(time.Second)

		leader := must(c.queueCall(ctx, election+"Campaign", "e", 1, "one"))
		if want := string(queueMessage("e", "e/1", 2, 1).ProtoReflect().GetUnknown()); !proto.Equal(queueFields(leader), queueFields(want)) {
			t.Errorf("the leader is %q, want %q", leader, want)
		}
		next := c.queueWait(ctx, t, election+"Campaign", "e", 2, "two")
		must(c.queueCall(ctx, election+"Proclaim", leader, "again"))
		must(c.queueCall(ctx, election+"Resign", leader))
		<-next
		queueWantError(t, "election: not leader")(c.queueCall(ctx, election+"Proclaim", leader, "late"))
		for _, want := range []string{"e/1=one", "e/1=again", "e/2=two"} {
			res, kv := new(emptypb.Empty), new(mvccpb.KeyValue)
			if err := stream.RecvMsg(res); err != nil {
				t.Fatal(err)
			}
			if err := proto.Unmarshal([]byte(queueResult(res)), kv); err != nil || fmt.Sprintf("%s=%s", kv.Key, kv.Value) != want {
				t.Errorf("observed %v, %v, want %s", kv, err, want)
			}
		}
	})
}

// queueFields makes encodings comparable whatever the order of their fields.
func queueFields(encoded string) *emptypb.Empty {
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown([]byte(encoded))
	return m
}
