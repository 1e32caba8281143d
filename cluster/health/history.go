package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// History summarizes the change history of a cluster.
type History struct {
	// Reach is that of the data shard with the shortest history. It is nil if that of any is unknown.
	Reach *float64 `json:"reach_s"`
	Keep  float64  `json:"keep_s"` // 0 if the history is turned off
	Bytes uint64   `json:"bytes"`  // on all reachable nodes
	// LimitedBy names the nodes that delete changes early, under "history-bytes" or "disk-space".
	LimitedBy map[string][]string `json:"limited_by,omitempty"`
}

// NodeHistory describes the history files of one node.
type NodeHistory struct {
	Keep      float64 `json:"keep_s"`
	Bytes     uint64  `json:"bytes"`
	Limit     uint64  `json:"limit_bytes"`
	LimitedBy string  `json:"limited_by,omitempty"`
	Fetching  uint32  `json:"fetching_replicas"`
	Problem   string  `json:"problem,omitempty"`
}

// NodeHistoryOf converts what a node reports. It returns nil for nil.
func NodeHistoryOf(h *adminv1.HistoryStatus) *NodeHistory {
	if h == nil {
		return nil
	}
	return &NodeHistory{
		Keep: seconds(h.GetKeepUs()), Bytes: h.GetBytes(), Limit: h.GetLimitBytes(), LimitedBy: h.GetLimitedBy(),
		Fetching: h.GetFetching(), Problem: h.GetProblem(),
	}
}

// reachOf returns the longest history of any of the replicas, since the others can fetch it. That of a
// replica that lags does not lead to the present.
func reachOf(replicas ...*adminv1.ReplicaStatus) (longest *float64) {
	for _, r := range replicas {
		reach := seconds(r.GetHistoryUs())
		if r.HistoryUs != nil && r.GetCaughtUp() && (longest == nil || reach > *longest) {
			longest = &reach
		}
	}
	return longest
}

// summarizeHistory returns nil if no node reports a history.
func (s *Report) summarizeHistory() *History {
	var h *History
	for _, n := range s.Nodes {
		if n.History == nil || n.Phase == phaseRemoved {
			continue
		}
		if h == nil {
			h = &History{Reach: s.shortestReach(), LimitedBy: map[string][]string{}}
		}
		h.Keep = max(h.Keep, n.History.Keep)
		h.Bytes += n.History.Bytes
		if limit := n.History.LimitedBy; limit != "" {
			h.LimitedBy[limit] = append(h.LimitedBy[limit], n.Label())
		}
	}
	return h
}

func (s *Report) shortestReach() (shortest *float64) {
	for _, shard := range s.Shards {
		switch {
		case shard.System:
		case shard.HistoryReach == nil:
			return nil
		case shortest == nil || *shard.HistoryReach < *shortest:
			shortest = shard.HistoryReach
		}
	}
	return shortest
}

// String describes the history in one line.
func (h *History) String() string {
	var text string
	switch {
	case h.Keep == 0:
		return "off"
	case h.Reach == nil:
		text = "unknown for some shards"
	case *h.Reach < h.Keep:
		text = fmt.Sprintf("covers the last %s of %s", roughly(*h.Reach), roughly(h.Keep))
	default:
		text = "covers the last " + roughly(h.Keep)
	}
	text += ", " + humanize.IBytes(h.Bytes) + " in total"
	for _, limit := range slices.Sorted(maps.Keys(h.LimitedBy)) {
		nodes := strings.Join(h.LimitedBy[limit], ", ")
		if count := len(h.LimitedBy[limit]); count > 3 {
			nodes = fmt.Sprintf("%d nodes", count)
		}
		text += fmt.Sprintf("; limited by %s on %s", limitInWords(limit), nodes)
	}
	return text
}

// String describes the node's files in one line.
func (h *NodeHistory) String() string {
	if h.Keep == 0 {
		return "off"
	}
	text := humanize.IBytes(h.Bytes) + " of " + humanize.IBytes(h.Limit)
	if h.LimitedBy != "" {
		text += ", limited by " + limitInWords(h.LimitedBy)
	}
	if h.Fetching > 0 {
		text += ", fetching from other nodes"
	}
	return text
}

// HistoryInWords returns HistoryReach as in 3h12m, or "" if it is unknown.
func (s Shard) HistoryInWords() string {
	if s.HistoryReach == nil {
		return ""
	}
	return roughly(*s.HistoryReach)
}

var limitInWords = strings.NewReplacer("disk-space", "disk space").Replace

// roughly rounds a number of seconds down to its two largest units, as in 3h12m.
func roughly(seconds float64) string {
	d := time.Duration(seconds) * time.Second
	if d >= time.Hour {
		d = d.Truncate(time.Minute)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

func (n Node) historyProblems() []Problem {
	if n.History == nil || n.History.Problem == "" {
		return nil
	}
	return []Problem{{
		Code: HistoryFaulty,
		What: fmt.Sprintf("the change history of %s had an error: %s", n.Label(), oneLine(n.History.Problem)),
		Hint: "check the node's disk and log; keys are not affected, and the node fetches lost history from other replicas",
	}}
}
