package httpapi

import (
	"io"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// limit applies the user's limits to a request that has been authenticated (UL1).
func (x *exchange) limit(route *route) error {
	x.usage = access.From(x.ctx).Usage
	x.memory.MoveTo(x.usage.Memory(x.executor.Memory()))
	if route.keepAlive {
		x.usage.Exempt(x.ctx)
		return nil
	}
	cost := userlimit.Cost{Requests: 1, Bytes: len(x.key)}
	switch {
	case route.renews && x.r.Header.Get(ifMatch) != "":
		cost.Renewal = userlimit.GuardedRenewal
	case route.renews:
		cost.Renewal = userlimit.PlainRenewal
	}
	refusal := x.usage.Admit(cost)
	if refusal == nil {
		return nil
	}
	x.skipBody()
	return refusal.Wait(x.ctx)
}

// skipBody reads a body that is already on its way, so that the connection stays open. Otherwise each
// refused write would cost a TLS handshake, which is more than the write itself.
func (x *exchange) skipBody() {
	if x.bodyUnread && x.r.Header.Get("Expect") == "" {
		_, err := io.CopyN(io.Discard, x.r.Body, int64(x.executor.Limits().MaxFrameBytes))
		x.bodyUnread = err != io.EOF
	}
}
