package node

import (
	"cmp"
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// clientsService implements admin.v1.Clients.
type clientsService struct {
	adminv1.UnimplementedClientsServer
	n *Node
}

// ListClients implements adminv1.ClientsServer.
func (s clientsService) ListClients(ctx context.Context, req *adminv1.ListClientsRequest) (*adminv1.ListClientsResponse, error) {
	resp := &adminv1.ListClientsResponse{Clients: s.n.limits.users.Usage()}
	for _, usage := range resp.Clients {
		usage.NodeId = string(s.n.self.ID)
	}
	if !req.GetLocal() {
		var others []*adminv1.ListClientsResponse
		others, resp.Missing = askOthers(ctx, s.n, adminv1.NewClientsClient, adminv1.ClientsClient.ListClients, &adminv1.ListClientsRequest{Local: true})
		for _, other := range others {
			resp.Clients = append(resp.Clients, other.GetClients()...)
		}
	}
	slices.SortFunc(resp.Clients, func(a, b *adminv1.ClientUsage) int {
		return cmp.Or(cmp.Compare(a.GetUser(), b.GetUser()), cmp.Compare(a.GetNodeName(), b.GetNodeName()))
	})
	return resp, nil
}
