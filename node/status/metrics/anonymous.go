package metrics

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// namingLabels have values that only users with a permission may see.
var namingLabels = []string{"prefix", "user", "etcd_namespace"}

// Anonymous replaces the prefixes of quotas and the names of users and namespaces with numbers. Leaving out their
// series instead would silence the alerts on them.
func Anonymous(from prometheus.Gatherer) prometheus.Gatherer {
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := from.Gather() // it can return both
		for _, label := range namingLabels {
			hideLabel(families, label)
		}
		return families, err
	})
}

// hideLabel numbers the values of a label in the order in which they appear.
func hideLabel(families []*dto.MetricFamily, label string) {
	numbers := make(map[string]int)
	for _, family := range families {
		for _, series := range family.Metric {
			i := slices.IndexFunc(series.Label, func(pair *dto.LabelPair) bool { return pair.GetName() == label })
			if i < 0 {
				continue
			}
			value := series.Label[i].GetValue()
			if numbers[value] == 0 {
				numbers[value] = len(numbers) + 1
			}
			series.Label = slices.Clone(series.Label) // a collector may keep its labels
			series.Label[i] = &dto.LabelPair{Name: &label, Value: new("hidden-" + strconv.Itoa(numbers[value]))}
		}
	}
}
