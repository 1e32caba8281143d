package console

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what all actions share: the dry run, and its confirmation.
//
// A dry run is derived from the cluster's status and makes no call that could act. The dry_run field
// of MergeShard would need the operate permission and the placement lock.

// proposal is the result of a dry run.
type proposal struct {
	Title, Summary string
	Subject        link     // the page of the node or shard
	Obstacles      []string // why it cannot be done
	Warnings       []string
	Ranges         []rangeRow
	Transfers      []transferRow
	MoreTransfers  int
	Split          *splitChoice
	Cordon         *cordonChoice
	Targets        []targetRow
	Command        string

	Confirm, URL string // the label and the target of the form
	FormID       string
	// Basis names the state and the options that the dry run depends on. The confirmation is refused if
	// it has changed.
	Basis   string
	Changed bool
	Loads   freshness

	run func(context.Context) (result string, err error)
}

// rangeRow is a shard before or after an action.
type rangeRow struct {
	When, Shard string
	From, Last  uint32
	Size        size
	Nodes       string
}

// transferRow is a replica that goes to another node. To is empty if no node can take it.
type transferRow struct {
	Shard    uint64
	From, To string
	Size     size
}

// size is an estimate of a shard's data.
type size struct {
	Bytes uint64
	Known bool
}

func (p *proposal) refuse(format string, args ...any) {
	p.Obstacles = append(p.Obstacles, fmt.Sprintf(format, args...))
}

func (p *proposal) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// survey is the cluster as a dry run sees it.
type survey struct {
	*clusterState
	sizes map[uint64]size
}

// action makes a proposal from the parameters of the URL.
type action func(*request, survey) (*proposal, error)

// option returns an option of an action. A confirmation sends what its field shows, which may not be what
// the dry run was made for.
func (r *request) option(name string) string {
	if r.PostForm.Has(name) {
		return r.field(name)
	}
	return r.param(name)
}

// propose bypasses the cached status, which may predate the user's last action.
func (a action) propose(r *request) (*proposal, error) {
	var loads figure[*adminv1.ShardLoadsResponse]
	var status figure[*adminv1.ClusterStatusResponse]
	var running sync.WaitGroup
	running.Go(r.figures.loads.into(r.ctx, &loads))
	running.Go(ask(r, &status, func(ctx context.Context) (*adminv1.ClusterStatusResponse, error) {
		return r.opts.Admin.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
	}))
	if running.Wait(); status.Err != nil {
		return nil, status.Err
	}
	s := survey{newClusterState(status.Value, r.opts.Executor.Map(), nil, r.now()), make(map[uint64]size)}
	for _, l := range loads.Value.GetShards() {
		s.sizes[l.Shard] = size{l.DataBytes, true}
	}
	system := s.Shard(uint64(shardmap.SystemShard))
	if system == nil {
		p := &proposal{Title: "No cluster yet", Subject: link{Label: "Overview", URL: "/ui/"}}
		p.refuse("this node does not belong to a cluster yet; form one with kvctl cluster init")
		return p, nil
	}
	p, err := a(r, s)
	if err != nil {
		return nil, err
	}
	if !system.Ready {
		p.refuse("the system shard, which records every change of placement, has no leader; the overview shows why")
	}
	p.FormID, p.Loads = r.newFormID(), loads.freshness
	return p, nil
}

func (a action) dryRun(r *request) (page, error) {
	p, err := a.propose(r)
	if err != nil {
		return page{}, err
	}
	return page{template: "action", Title: p.Title, Data: p}, nil
}

// confirm repeats the dry run, and starts the action if that has the same basis.
func (a action) confirm(r *request) (page, error) {
	if err := r.readForm(); err != nil {
		return page{}, err
	}
	formID, err := r.formID()
	if err != nil {
		return page{}, err
	}
	user, started := access.From(r.ctx).Name(), page{redirect: "/ui/actions"}
	if r.jobs.has(user, formID) {
		return started, nil
	}
	p, err := a.propose(r)
	if err != nil {
		return page{}, err
	}
	if p.Changed = p.Basis != r.field("basis") || len(p.Obstacles) > 0; p.Changed {
		return page{template: "action", status: http.StatusConflict, Title: p.Title, Data: p}, nil
	}
	return started, r.jobs.start(r.ctx, &job{User: user, formID: formID, Title: p.Title, Command: p.Command, Subject: p.Subject}, p.run)
}

func (s survey) node(id string) (health.Node, error) {
	if i := slices.IndexFunc(s.Nodes, func(n health.Node) bool { return n.ID == id }); i >= 0 {
		return s.Nodes[i], nil
	}
	return health.Node{}, notFound("There is no such node. It may have left the cluster.")
}

func (s survey) shard(id string) (health.Shard, error) {
	if n, err := strconv.ParseUint(id, 10, 64); err == nil && s.Shard(n) != nil {
		return *s.Shard(n), nil
	}
	return health.Shard{}, notFound("There is no such shard. It may have been merged into its neighbour.")
}

func shardLink(s health.Shard) link {
	return link{Label: fmt.Sprintf("Shard %d", s.ID), URL: fmt.Sprintf("/ui/shards/%d", s.ID)}
}

func hasReplica(s health.Shard, node string) bool {
	return slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node })
}

// argument names a node in a command. It is the id if kvctl or a terminal could misread the name.
func (s survey) argument(n health.Node) string {
	shared := slices.ContainsFunc(s.Nodes, func(other health.Node) bool { return other.Name == n.Name && other.ID != n.ID })
	if shared || n.Name == "" || n.Name[0] == '-' || formatKey(n.Name) != n.Name {
		return n.ID
	}
	return shellQuote(n.Name)
}

func shellQuote(word string) string {
	if plain, _ := regexp.MatchString(`^[\w./:-]+$`, word); plain { // the pattern is valid
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
