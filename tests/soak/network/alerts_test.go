//go:build linux

package network

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ringfort/ringfort/tests/harness"
)

// alertTime is how long a state may last before its alert must fire.
const alertTime = 6 * time.Minute

// evaluationInterval spans a number of scrapes that shares no factor with the number of repeated ones,
// so the rules see each of those.
const evaluationInterval = 3 * scrapeInterval

// cumulative matches the metrics that only grow.
var cumulative = regexp.MustCompile(`_(total|bucket|count|sum|index|uptime_seconds)$`)

// extend appends count scrapes that repeat the last period ones. It needs one scrape before those.
func extend(scrapes []harness.Metrics, period, count int) []harness.Metrics {
	growth := harness.Metrics{}
	for series, last := range scrapes[len(scrapes)-1] {
		first, ok := scrapes[len(scrapes)-1-period][series]
		if ok && cumulative.MatchString(metricName(series)) {
			growth[series] = max(last-first, 0)
		}
	}
	scrapes = slices.Clone(scrapes)
	for range count {
		next := maps.Clone(scrapes[len(scrapes)-period])
		for series := range next {
			next[series] += growth[series]
		}
		scrapes = append(scrapes, next)
	}
	return scrapes
}

func TestExtendedSeriesRepeatGaugesAndIncrements(t *testing.T) {
	scrapes := extend([]harness.Metrics{
		{"gauge": 7, "a_total": 1, "rare": 1},
		{"gauge": 0, "a_total": 2},
		{"gauge": 1, "a_total": 5, "rare": 1},
	}, 2, 3)
	for series, want := range map[string]string{"gauge": "7 0 1 0 1 0", "a_total": "1 2 5 6 9 10", "rare": "1 stale 1 stale 1 stale"} {
		if got := samples(scrapes, series, "%g"); got != want {
			t.Errorf("%s is %s, want %s", series, got, want)
		}
	}
}

// rulesWithin returns deploy/alerts.yaml without the rules that wait too long to fire within a time.
// Their histograms would take most of promtool's time.
func rulesWithin(t *testing.T, limit time.Duration) string {
	type rule struct {
		Alert, Expr string
		For         time.Duration
	}
	var file struct {
		Groups []*struct {
			Name  string
			Rules []rule
		}
	}
	harness.Check(t, yaml.Unmarshal([]byte(readFile(t, filepath.Join(deployDir, "alerts.yaml"))), &file))
	for _, group := range file.Groups {
		group.Rules = slices.DeleteFunc(group.Rules, func(r rule) bool { return r.For > limit })
	}
	text, err := yaml.Marshal(file)
	harness.Check(t, err)
	return string(text)
}

// promtool cannot list alerts, so this test expects none, and its failure names those that fire.
const noAlertsTest = `rule_files: [%q]
evaluation_interval: %v
tests:
- interval: %v
  promql_expr_test:
  - expr: count by (alertname) (ALERTS{alertstate="firing"})
    eval_time: %v
    exp_samples: []
  input_series:
`

var firingAlert = regexp.MustCompile(`\{alertname="(\w+)"\}`)

// alerts returns the alerts that fire if the last part of the scrapes goes on for alertTime.
func (c *cluster) alerts(phase string, scrapes []harness.Metrics, last time.Duration) (firing []string) {
	scrapes = extend(scrapes, int(last/scrapeInterval), int(alertTime/scrapeInterval))
	end := time.Duration(len(scrapes)-1) * scrapeInterval
	rules := rulesWithin(c.t, end)
	file := filepath.Base(c.save("rules-"+phase+".yaml", rules))
	var test strings.Builder
	fmt.Fprintf(&test, noAlertsTest, file, evaluationInterval, scrapeInterval, end)
	for _, series := range allSeries(scrapes) {
		if strings.Contains(rules, metricName(series)) {
			fmt.Fprintf(&test, "  - {series: %q, values: %q}\n", series, samples(scrapes, series, "%f"))
		}
	}
	result := harness.Start(exec.Command("promtool", "test", "rules", c.save("alerts-"+phase+".yaml", test.String())), nil).Wait()
	for _, match := range firingAlert.FindAllStringSubmatch(result.Stdout+result.Stderr, -1) {
		firing = append(firing, match[1])
	}
	if result.Code != 0 && len(firing) == 0 {
		c.t.Fatal(result)
	}
	return firing
}
