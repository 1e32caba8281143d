package console

import (
	"cmp"
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/console/chart"
)

const (
	hotRows  = 10
	slowRows = 20
)

type traffic struct {
	History     figure[*adminv1.HistoryResponse]
	Spans       []link
	Started     []string // nodes that the heat map lacks at first
	Heat        chart.Heat
	Gaps        gaps
	Now         figure[*adminv1.TrafficResponse]
	Window      time.Duration
	Keys, Slots []hotRow
	Slow        figure[*adminv1.SlowRequestsResponse]
	SlowRows    []slowRow
}

type hotRow struct {
	Key           string // empty for a slot, and for a key that the user may not read
	Slot          uint32
	Shard         uint64
	Reads, Writes float64
	Share         meter // of the cluster's traffic
}

type slowRow struct {
	*adminv1.SlowRequest
	Time       time.Time
	Node, Name string
	Others     int // operations beside the first
	Stages     []stage
	Longest    stage
}

// stage is a part of the bar of a slow request.
type stage struct {
	Name          string
	Micros        uint64
	Start, Length meter
}

func trafficPage(r *request) (page, error) {
	var t traffic
	state, err := r.gather(r.figures.history.into(r.ctx, &t.History),
		ask(r, &t.Now, func(ctx context.Context) (*adminv1.TrafficResponse, error) {
			return r.opts.Admin.Traffic(ctx, &adminv1.TrafficRequest{Limit: hotRows})
		}),
		ask(r, &t.Slow, func(ctx context.Context) (*adminv1.SlowRequestsResponse, error) {
			return r.opts.Admin.SlowRequests(ctx, &adminv1.SlowRequestsRequest{Limit: slowRows})
		}))
	if err != nil {
		return page{}, err
	}
	var span time.Duration
	span, t.Spans = chooseSpan(r, t.History.Value)
	t.Started = state.startedSince(t.History.Value, span)
	t.Gaps = gapsOf(t.History.Value, span, r.now())
	t.Heat = heatMap(t.History.Value, span, r.now())

	var all float64
	for _, s := range t.Now.Value.GetShards() {
		all += total(s.Rate)
	}
	t.Window = time.Duration(t.Now.Value.GetWindowUs()) * time.Microsecond
	for _, k := range t.Now.Value.GetKeys() {
		t.Keys = append(t.Keys, hotRow{string(k.Key), k.Slot, k.Shard, k.Rate.GetReads(), k.Rate.GetWrites(), newMeter(total(k.Rate), all)})
	}
	for _, s := range t.Now.Value.GetSlots() {
		t.Slots = append(t.Slots, hotRow{"", s.Slot, s.Shard, s.Rate.GetReads(), s.Rate.GetWrites(), newMeter(total(s.Rate), all)})
	}
	for _, s := range t.Slow.Value.GetRequests() {
		row := slowRow{SlowRequest: s, Time: instant(s.UnixUs), Node: state.nameOf(s.NodeId), Name: string(s.Key), Others: int(s.Operations) - 1, Stages: stagesOf(s.Timing)}
		row.Longest = slices.MaxFunc(row.Stages, func(a, b stage) int { return cmp.Compare(a.Micros, b.Micros) })
		t.SlowRows = append(t.SlowRows, row)
	}
	return page{template: "traffic", Title: "Traffic", Refresh: liveRefresh, Data: t}, nil
}

func heatMap(history *adminv1.HistoryResponse, span time.Duration, now time.Time) chart.Heat {
	axis := chart.TimeAxis{End: now, Span: span}
	var columns [][]float32
	for _, column := range history.GetHeat() {
		axis.Times, columns = append(axis.Times, instant(column.UnixUs)), append(columns, column.Rates)
	}
	return chart.NewHeat(axis, time.Duration(history.GetHeatIntervalUs())*time.Microsecond, columns, func(v float64) string { return formatRate(v) + "/s" })
}

func stagesOf(t *kvv1.Timing) []stage {
	stages := []stage{
		{Name: "queue", Micros: t.GetQueueUs()}, {Name: "lease", Micros: t.GetLeaseUs()}, {Name: "sync", Micros: t.GetSyncUs()},
		{Name: "quorum", Micros: t.GetQuorumUs()}, {Name: "apply", Micros: t.GetApplyUs()},
	}
	var elapsed float64
	for i := range stages {
		s := &stages[i]
		s.Start, s.Length = newMeter(elapsed, float64(t.GetTotalUs())), newMeter(float64(s.Micros), float64(t.GetTotalUs()))
		elapsed += float64(s.Micros)
	}
	return stages
}
