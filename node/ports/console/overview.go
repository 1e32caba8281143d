package console

import (
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/ports/console/chart"
)

const (
	recentEvents = 5
	// shownProblems keeps a failure that affects every shard from burying the rest of the page.
	shownProblems = 8
)

type overview struct {
	*health.Report
	Findings, MoreFindings []health.Problem
	NodesUp, ShardsUp      int
	Reachable              int
	UnderReplicated        int
	Stored                 uint64
	Gaps                   gaps
	Latest                 *adminv1.HistoryPoint
	Throughput             float64
	History                figure[*adminv1.HistoryResponse]
	Spans                  []link
	Started                []string // nodes that the charts lack at first
	Charts                 []chart.Lines
	Events                 figure[[]events.Event]
}

func overviewPage(r *request) (page, error) {
	var o overview
	state, err := r.gather(r.figures.history.into(r.ctx, &o.History), r.figures.events.into(r.ctx, &o.Events))
	if err != nil {
		return page{}, err
	}
	o.Report = state.Report
	findings := slices.Concat(o.Problems, o.Warnings)
	o.Findings, o.MoreFindings = findings[:min(len(findings), shownProblems)], findings[min(len(findings), shownProblems):]
	for _, n := range o.Nodes {
		if n.Serving() {
			o.NodesUp++
		}
		if n.Reachable {
			o.Reachable++
			o.Stored += n.LogBytes + n.StateBytes
		}
	}
	for _, s := range o.Shards { // with the system shard, as in the findings
		if s.Ready {
			o.ShardsUp++
		}
		if shardState(s, o.Factor) == underReplicated {
			o.UnderReplicated++
		}
	}
	o.Events.Value = newestFirst(o.Events.Value[max(len(o.Events.Value)-recentEvents, 0):])
	if points := o.History.Value.GetPoints(); len(points) > 0 && o.History.Err == nil {
		o.Latest = points[len(points)-1]
		o.Throughput = total(o.Latest.Rate)
	}
	var span time.Duration
	span, o.Spans = chooseSpan(r, o.History.Value)
	o.Started = state.startedSince(o.History.Value, span)
	o.Gaps = gapsOf(o.History.Value, span, r.now())
	o.Charts = historyCharts(o.History.Value, span, r.now())
	return page{template: "overview", Title: "Overview", Refresh: liveRefresh, Data: o}, nil
}

// chooseSpan returns how far charts look back. The default is the shortest span that shows everything.
func chooseSpan(r *request, history *adminv1.HistoryResponse) (time.Duration, []link) {
	spans := []struct {
		label, param string
		length       time.Duration
	}{{"5 min", "5m", 5 * time.Minute}, {"20 min", "20m", 20 * time.Minute}, {"1 hour", "1h", time.Hour}}
	chosen := len(spans) - 1
	for i, s := range slices.Backward(spans) {
		if s.param == r.param("span") {
			chosen = i
			break
		}
		if r.param("span") == "" && s.length >= recorded(history) {
			chosen = i
		}
	}
	var links []link
	for i, s := range spans {
		links = append(links, link{s.label, "?span=" + s.param, i == chosen})
	}
	return spans[chosen].length, links
}

func historyCharts(history *adminv1.HistoryResponse, span time.Duration, now time.Time) []chart.Lines {
	points := slices.DeleteFunc(slices.Clone(history.GetPoints()), func(p *adminv1.HistoryPoint) bool {
		return now.Sub(instant(p.UnixUs)) > span
	})
	times := make([]time.Time, len(points))
	for i, p := range points {
		times[i] = instant(p.UnixUs)
	}
	type point = *adminv1.HistoryPoint
	series := func(name string, value func(point) float64) chart.Series {
		s := chart.Series{Name: name, Values: make([]float64, len(points))}
		for i, p := range points {
			s.Values[i] = value(p)
		}
		return s
	}
	latency := func(of func(point) *adminv1.Latency) []chart.Series {
		quantile := func(get func(*adminv1.Latency) uint64) func(point) float64 {
			return func(p point) float64 {
				if of(p) == nil {
					return math.NaN()
				}
				return float64(get(of(p)))
			}
		}
		return []chart.Series{series("p99", quantile((*adminv1.Latency).GetP99Us)), series("median", quantile((*adminv1.Latency).GetP50Us))}
	}
	perSecond := chart.Unit{Format: func(v float64) string { return formatRate(v) + "/s" }, Least: 10}
	micros := chart.Unit{Format: func(v float64) string { return formatMicros(uint64(v)) }, Least: 1000}
	size := chart.Unit{Format: func(v float64) string { return humanize.IBytes(uint64(v)) }, Least: 1 << 20, Binary: true}
	axis := chart.TimeAxis{End: now, Span: span, Times: times}
	return []chart.Lines{
		chart.NewLines("Throughput", axis, perSecond,
			series("reads", func(p point) float64 { return p.Rate.GetReads() }),
			series("writes", func(p point) float64 { return p.Rate.GetWrites() }), series("errors", point.GetErrors)),
		chart.NewLines("Disk usage", axis, size,
			series("data", func(p point) float64 { return float64(p.DataBytes) }),
			series("Raft logs", func(p point) float64 { return float64(p.LogBytes) })),
		chart.NewLines("Read latency", axis, micros, latency(point.GetReadLatency)...),
		chart.NewLines("Write latency", axis, micros, latency(point.GetWriteLatency)...),
	}
}

func instant(unixMicros uint64) time.Time { return time.UnixMicro(int64(unixMicros)) }
