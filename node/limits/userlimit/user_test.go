package userlimit

import (
	"net"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
)

func tableWith(limits *adminv1.UserLimits) *adminv1.AccessTable {
	return &adminv1.AccessTable{Users: []*adminv1.AccessUser{{Name: "app", Limits: limits}}}
}

// logIn returns a user's connection, and the clock of its registry.
func logIn(limits *adminv1.UserLimits) (*User, *Conn, *time.Duration) {
	now, pool := new(time.Duration), clientmem.NewPool(1<<30, nil)
	r := New(Options{Node: "n1", Now: func() time.Duration { return *now }, Memory: func() *clientmem.Pool { return pool }})
	r.Configure(tableWith(limits), 1)
	raw, _ := net.Pipe()
	conn := r.Track(raw, &Port{}, nil)
	u, _ := conn.Login("app")
	return u, conn, now
}

func oneRequest(int) Cost { return Cost{Requests: 1} }

func TestAUserSavesUpOneSecond(t *testing.T) {
	u, _, now := logIn(&adminv1.UserLimits{MaxRate: 100})
	for _, step := range []struct {
		idle time.Duration
		want int
	}{{0, 100}, {0, 0}, {time.Second / 4, 25}, {time.Hour, 100}} {
		*now += step.idle
		if admitted, _ := u.AdmitBatch(1000, oneRequest); admitted != step.want {
			t.Errorf("after %v, %d requests were admitted, want %d", step.idle, admitted, step.want)
		}
	}
}

func TestUL2_ALargeRequestIsPaidForAfterwards(t *testing.T) {
	limits := &adminv1.UserLimits{MaxBandwidth: 1024}
	u, conn, now := logIn(limits)
	if refusal := u.Admit(Cost{Bytes: 10 * 1024}); refusal != nil {
		t.Fatal(refusal)
	}
	// Neither reconnecting nor an unrelated or outdated table clears the debt.
	_ = conn.Close()
	u.registry.sample(1)
	u.registry.sample(1)
	u.registry.Configure(tableWith(limits), 3)
	u.registry.Configure(tableWith(nil), 2)
	u, _ = u.registry.Track(nil, &Port{}, nil).Login("app")
	const want = "user app has reached its limit of 1024 bytes per second on node n1 (--max-bandwidth); this attempt was not applied; retry in 9s"
	refusal := u.Admit(Cost{})
	if refusal == nil || refusal.Error() != want {
		t.Fatalf("got %v", refusal)
	}
	if *now += refusal.err.RetryAfter + 1; u.Admit(Cost{}) != nil {
		t.Error("a retry at the suggested time was refused")
	}
}

func TestOnlyFrequentRefusalsAreDelayed(t *testing.T) {
	u, _, now := logIn(&adminv1.UserLimits{MaxRate: 1})
	for range 2 {
		if _, refusal := u.AdmitBatch(promptRefusals, oneRequest); refusal.Delay != 0 {
			t.Errorf("the first refusals wait for %v", refusal.Delay)
		}
		if _, refusal := u.AdmitBatch(1e6, oneRequest); refusal.Delay != maxRefusalDelay {
			t.Errorf("a flood waits for %v", refusal.Delay)
		}
		*now += maxRefusalDelay + burst
	}
}

func TestOnlyConnectionsThatIgnoreTheRetryTimeAreDelayed(t *testing.T) {
	u, _, now := logIn(&adminv1.UserLimits{MaxConnections: 1})
	connect := func(crowded bool) *Refusal {
		raw, _ := net.Pipe()
		conn := u.registry.Track(raw, &Port{Crowded: func() bool { return crowded }}, func() {})
		defer conn.Close()
		_, refusal := conn.Login("app")
		return refusal
	}
	due := make([]time.Duration, 150)
	for range 2000 {
		*now = slices.Min(due)
		refusal := connect(false)
		if due[slices.Index(due, *now)] += refusal.err.RetryAfter; refusal.Delay != 0 {
			t.Fatalf("a client that waited as told is delayed at %v", *now)
		}
	}
	for range 100 {
		connect(false)
	}
	if roomy, crowded := connect(false).Delay, connect(true).Delay; roomy != maxBacklog || crowded != 0 {
		t.Errorf("a tight loop is delayed by %v, and by %v on a crowded port", roomy, crowded)
	}
}

func TestAnAdmittedRequestNeitherAllocatesNorLocks(t *testing.T) {
	for _, limits := range []*adminv1.UserLimits{nil, {MaxRate: 1e9, MaxBandwidth: 1e9}} {
		u, conn, _ := logIn(limits)
		u.registry.mu.Lock()
		if n := testing.AllocsPerRun(100, func() { request(conn) }); n != 0 {
			t.Errorf("with the limits %v, a request allocates %v times", limits, n)
		}
		u.registry.mu.Unlock()
	}
}

func request(conn *Conn) {
	if u, _ := conn.Login("app"); u.Admit(Cost{Requests: 1, Bytes: 10}) == nil {
		u.Charge(Cost{Bytes: 100})
	}
}

func BenchmarkRequest(b *testing.B) {
	for name, limits := range map[string]*adminv1.UserLimits{"unlimited": nil, "admitted": {MaxRate: maxLimit}, "refused": {MaxRate: 1}} {
		b.Run(name, func(b *testing.B) {
			_, conn, _ := logIn(limits)
			for b.ReportAllocs(); b.Loop(); {
				request(conn)
			}
		})
	}
}

func TestUL3_RenewalsHaveABoundedAllowance(t *testing.T) {
	u, _, now := logIn(&adminv1.UserLimits{MaxRate: 10})
	u.Charge(Cost{Requests: 1000})
	want := func(n int, c Cost) {
		t.Helper()
		if admitted, refusal := u.AdmitBatch(1000, func(int) Cost { return c }); admitted != n || refusal.Requests != 1000-n {
			t.Errorf("%+v: %d were admitted, want %d and one refusal of the others", c, admitted, n)
		}
	}
	want(0, Cost{Requests: 1})
	want(minRenewalRate, Cost{Requests: 1, Renewal: PlainRenewal})
	want(minRenewalRate, Cost{Requests: 1, Renewal: GuardedRenewal})
	*now += time.Second
	want(minRenewalRate/10, Cost{Requests: 1, Bytes: 9 * renewalBytes, Renewal: GuardedRenewal})

	batch := []Cost{{Requests: 1}, {Requests: 1}, {Requests: 1, Renewal: PlainRenewal}}
	if _, refusal := u.AdmitBatch(len(batch), func(i int) Cost { return batch[i] }); refusal.Requests != 2 {
		t.Errorf("%d requests were refused, want the two before the renewal", refusal.Requests)
	}
}
