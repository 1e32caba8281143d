package metrics

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestAnonymousMetricsKeepTheirSeriesButNotTheirNames(t *testing.T) {
	gauges := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "g"}, []string{"database", "prefix", "user"})
	gauges.WithLabelValues("0", "a/", "ann").Set(1)
	gauges.WithLabelValues("0", "b/", "ann").Set(1)
	all := prometheus.NewRegistry()
	all.MustRegister(gauges)
	labels := func(from prometheus.Gatherer) (values []string) {
		families, err := from.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, series := range families[0].Metric {
			for _, pair := range series.Label {
				values = append(values, pair.GetValue())
			}
		}
		return values
	}
	if got := labels(Anonymous(all)); !slices.Equal(got, []string{"0", "hidden-1", "hidden-1", "0", "hidden-2", "hidden-1"}) {
		t.Errorf("anonymous labels: %q", got)
	}
	if got := labels(all); !slices.Equal(got, []string{"0", "a/", "ann", "0", "b/", "ann"}) {
		t.Errorf("the original labels afterward: %q", got)
	}
}
