//go:build linux

package network

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const scrapeInterval = 3 * time.Second

// scrape reads the metrics of all nodes, and adds the labels and the series up as Prometheus does.
func (c *cluster) scrape() harness.Metrics {
	pages := make([]harness.Metrics, len(c.nodes))
	var all sync.WaitGroup
	for i, n := range c.nodes {
		all.Go(func() {
			page, err := harness.ScrapeWith(c.web, n.at(adminPort))
			if err != nil {
				pages[i] = harness.Metrics{"up": 0}
				return
			}
			page["up"] = 1
			pages[i] = page
		})
	}
	all.Wait()
	labeled := harness.Metrics{}
	for i, page := range pages {
		for series, value := range page {
			name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
			if labels != "" {
				labels = "," + labels
			}
			labeled[fmt.Sprintf(`%s{job="ringfort",instance=%q%s}`, name, c.nodes[i].name, labels)] = value
		}
	}
	return labeled
}

func metricName(series string) string {
	name, _, _ := strings.Cut(series, "{")
	return name
}

// grew reports whether any series of a counter has grown between two scrapes.
func grew(name string, from, to harness.Metrics) bool {
	for series, value := range to {
		if metricName(series) == name && value > from[series] {
			return true
		}
	}
	return false
}

var linkMetric = regexp.MustCompile(`^(up\{|ringfort_(peer_link|peer_round_trip|gossip_blocked|node_slow))`)

// linkMetrics returns a line for each series about links, with its value in each scrape.
func linkMetrics(scrapes []harness.Metrics) string {
	var text strings.Builder
	for _, series := range allSeries(scrapes) {
		if !linkMetric.MatchString(series) {
			continue
		}
		text.WriteString(strings.Replace(series, `job="ringfort",`, "", 1))
		text.WriteString(" " + samples(scrapes, series, "%.3g") + "\n")
	}
	return text.String()
}

func allSeries(scrapes []harness.Metrics) []string {
	all := harness.Metrics{}
	for _, scrape := range scrapes {
		maps.Copy(all, scrape)
	}
	return slices.Sorted(maps.Keys(all))
}

// samples returns the values of a series in the notation of promtool.
func samples(scrapes []harness.Metrics, series, format string) string {
	values := slices.Repeat([]string{"stale"}, len(scrapes))
	for i, scrape := range scrapes {
		if value, ok := scrape[series]; ok {
			values[i] = fmt.Sprintf(format, value)
		}
	}
	return strings.Join(values, " ")
}
