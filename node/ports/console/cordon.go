package console

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/text/durations"
)

// This file has the actions that begin and end the maintenance of a node.

// longestCordon is the controller's limit, which the dry run must know without calling it.
const longestCordon = 7 * 24 * time.Hour

// cordonChoice is the option of a cordon.
type cordonChoice struct{ Node, For string }

func proposeCordon(r *request, s survey) (*proposal, error) {
	n, err := s.node(r.param("node"))
	if err != nil {
		return nil, err
	}
	typed := cmp.Or(compactDuration(strings.TrimSpace(r.option("for"))), "1h")
	p := &proposal{Title: "Cordon " + n.Label(), Subject: nodesLink, Cordon: &cordonChoice{n.ID, typed}}
	if n.Cordoned() {
		p.Title = "Extend the cordon of " + n.Label()
	}
	length, err := durations.Parse(typed)
	if err != nil || length < time.Second || length > longestCordon {
		p.refuse("the duration must be from 1s to 7d, such as 30m or 12h; drain a node that will be away for longer")
		return p, nil
	}
	p.Command = "kvctl node cordon " + s.argument(n) + " --for " + shellQuote(typed)
	p.Confirm, p.Basis = p.Title, n.ID+" "+length.String()
	p.URL = "/ui/actions/cordon?" + url.Values{"node": {n.ID}, "for": {typed}}.Encode()
	p.Summary = "For " + formatPeriod(length) + ", the node leads no shard and receives no new replicas, and its replicas are not replaced " +
		"while it is down. It keeps its data and continues to vote. Stop it only when the Nodes page says that this is safe."
	p.run = func(ctx context.Context) (string, error) {
		_, err := r.opts.Maintenance.CordonNode(ctx, &adminv1.CordonNodeRequest{Node: n.ID, DurationUs: uint64(length.Microseconds())})
		return "The node is cordoned. Stop it only when the Nodes page says that this is safe.", err
	}
	if _, member := s.draining[n.ID]; !member {
		p.refuse("this node has not joined the cluster")
	}
	if r.opts.ShardTime().Add(length).Before(n.CordonedUntil) {
		p.warn("the duration counts from now, so this shortens the cordon")
	}
	for _, other := range s.Nodes {
		if !n.Cordoned() && other.Cordoned() {
			p.warn("%s is cordoned already; the cluster refuses if a shard would have no quorum without the cordoned nodes", other.Label())
		}
	}
	return p, nil
}

func proposeUncordon(r *request, s survey) (*proposal, error) {
	n, err := s.node(r.param("node"))
	if err != nil {
		return nil, err
	}
	p := &proposal{
		Title: "Uncordon " + n.Label(), Subject: nodesLink, Command: "kvctl node uncordon " + s.argument(n),
		Confirm: "Uncordon " + n.Label(), URL: "/ui/actions/uncordon?node=" + n.ID, Basis: n.ID,
		Summary: "The node can lead shards and receive replicas again. If balancing is enabled, leaderships return within about a minute.",
		run: func(ctx context.Context) (string, error) {
			_, err := r.opts.Maintenance.UncordonNode(ctx, &adminv1.UncordonNodeRequest{Node: n.ID})
			return "The node is no longer cordoned.", err
		},
	}
	switch {
	case !n.Cordoned():
		p.refuse("this node is not cordoned")
	case !n.Reachable:
		p.warn("the node is unreachable, so the cluster may begin to replace its replicas at once; start it first")
	}
	return p, nil
}
