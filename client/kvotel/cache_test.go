package kvotel_test

import (
	"context"
	"maps"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/ringfort/ringfort/client/kvotel"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
)

func TestACachesHitsAndMissesAreExported(t *testing.T) {
	cache, err := readthrough.New(kvtest.NewServer(t, kvtest.WithVirtualTime()).Client(), readthrough.Config[int]{
		Prefix: "p/", TTL: time.Hour, Load: func(context.Context, string) (int, error) { return 1, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	reader := metric.NewManualReader()
	if _, err := kvotel.ObserveCache(metric.NewMeterProvider(metric.WithReader(reader)), "prices", cache); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := cache.Get(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
	}
	var collected metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &collected); err != nil {
		t.Fatal(err)
	}
	got := make(map[string]int64)
	for _, m := range collected.ScopeMetrics[0].Metrics {
		for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
			name, _ := point.Attributes.Value("ringfort.cache.name")
			result, _ := point.Attributes.Value("ringfort.cache.result")
			if point.Value != 0 {
				got[m.Name+" "+name.AsString()+" "+result.AsString()] = point.Value
			}
		}
	}
	want := map[string]int64{"ringfort.cache.reads prices miss": 1, "ringfort.cache.reads prices cluster_hit": 2, "ringfort.cache.loads prices ": 1}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
