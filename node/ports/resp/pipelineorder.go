package resp

import (
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// pipelineOrder is what a connection has chosen with CLIENT PIPELINE (RP2).
type pipelineOrder uint8

const (
	configuredOrder pipelineOrder = iota // that of its port, node and user
	strictOrder
	parallelOrder
)

func (c *conn) ordersBySlot() bool {
	if c.order != configuredOrder {
		return c.order == parallelOrder
	}
	return c.cluster || c.opts.ParallelPipelines(c.identity.user) // only this goroutine writes the name
}

// clientPipeline runs after all earlier commands, so no command passes a change of the order.
func (c *conn) clientPipeline(args [][]byte) protocol.Value {
	switch {
	case len(args) == 2 && c.ordersBySlot():
		return protocol.Bulk("parallel")
	case len(args) == 2:
		return protocol.Bulk("strict")
	case len(args) > 3:
		return command.WrongArity("client|pipeline")
	case command.Is(args[2], "parallel"):
		c.order = parallelOrder
	case !command.Is(args[2], "strict"):
		return protocol.Errorf("ERR CLIENT PIPELINE takes PARALLEL or STRICT")
	case c.cluster:
		return protocol.Errorf("ERR the cluster port keeps the order only within each slot; use the plain port for a strict order")
	default:
		c.order = strictOrder
	}
	return protocol.OK
}
