package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// StatusTimeout bounds a question that a healthy node answers from memory.
	StatusTimeout = time.Second
	// ChangeTimeout bounds a call that waits for disks or for a quorum.
	ChangeTimeout = 10 * time.Second
)

// Status is what a node says about itself, or why it did not answer.
type Status struct {
	*adminv1.NodeStatusResponse // nil if it did not answer
	Problem                     string
	Reason                      adminv1.LinkReason
	Refused                     bool // its machine refused the connection
}

// AskAll calls a method on all the given nodes at once, so that it takes at most
// StatusTimeout however many of them are down.
func AskAll[Client, Request, Response any](ctx context.Context, pool *Pool, nodes []shardmap.Node, newClient func(grpc.ClientConnInterface) Client,
	method func(Client, context.Context, *Request, ...grpc.CallOption) (*Response, error), req *Request,
) (answers []*Response, missing []*adminv1.MissingNode) {
	responses, errs := fanout.Try(fanout.AtOnce, nodes, func(node shardmap.Node) (*Response, error) {
		return method(newClient(pool.To(node.ID, StatusTimeout, wire.Unsent)), ctx, req)
	})
	for i, node := range nodes {
		if errs[i] != nil {
			missing = append(missing, &adminv1.MissingNode{NodeId: string(node.ID), Name: node.Name, Reason: whyMissing(errs[i])})
		} else {
			answers = append(answers, responses[i])
		}
	}
	return answers, missing
}

func whyMissing(err error) string {
	switch kverr.KindOf(err) {
	case kverr.Format:
		return "it runs an older version that does not support this request"
	case kverr.Deadline:
		return "no response within " + StatusTimeout.String()
	}
	return err.Error()
}

// IDs returns the IDs of nodes.
func IDs(nodes []shardmap.Node) (ids []shardmap.NodeID) {
	for _, node := range nodes {
		ids = append(ids, node.ID)
	}
	return ids
}
