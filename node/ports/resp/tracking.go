package resp

import (
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// tracking is the least of client-side caching that lets clients such as rueidis connect with their
// default options. The server tracks no keys. Instead it revokes everything after each batch of replies,
// as the protocol allows at any time, so nothing stays cached.
type tracking struct {
	enabled bool
	used    bool // the client has asked to cache something
}

var invalidateAll = protocol.Value{Kind: protocol.KindPush, Items: []protocol.Value{protocol.Bulk("invalidate"), protocol.Null}}

func (t *tracking) invalidate(out *protocol.Writer) {
	if t.used && out.RESP3 {
		out.Write(invalidateAll)
	}
}

func (c *conn) clientTracking(args [][]byte) protocol.Value {
	switch {
	case len(args) == 3 && command.Is(args[2], "off"):
		c.tracking = tracking{}
	case len(args) == 4 && command.Is(args[2], "on") && command.Is(args[3], "optin") && c.out.RESP3:
		c.tracking.enabled = true
	default:
		return protocol.Errorf("ERR only CLIENT TRACKING ON OPTIN over RESP3 is supported; turn off client-side caching in the client")
	}
	return protocol.OK
}

func (c *conn) clientCaching(args [][]byte) protocol.Value {
	if !c.tracking.enabled || !command.Is(args[2], "yes") {
		return protocol.Errorf("ERR CLIENT CACHING YES is valid only after CLIENT TRACKING ON OPTIN")
	}
	c.tracking.used = true
	return protocol.OK
}
