package services

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// exported holds the values of each label of each metric.
type exported map[string]map[string][]string

func (e exported) add(metric, label string, values ...string) {
	if e[metric] == nil {
		e[metric] = map[string][]string{}
	}
	e[metric][label] = append(e[metric][label], values...)
}

// addScrape adds the series of a /metrics page, with the labels that Prometheus attaches.
func (e exported) addScrape(page string) {
	for line := range strings.Lines(page) {
		series := selector.FindStringSubmatch(line)
		if series == nil || strings.HasPrefix(line, "#") {
			continue
		}
		e.addTarget(series[1])
		for _, m := range matcher.FindAllStringSubmatch(series[2], -1) {
			e.add(series[1], m[1], m[3])
		}
	}
}

func (e exported) addTarget(metric string) {
	e.add(metric, "job", "ringfort", "$job")
	e.add(metric, "instance", "$instance")
}

// These patterns cover as much of PromQL as it takes to find names. Prometheus's own parser
// would bring its many dependencies into go.mod.
var (
	selector  = regexp.MustCompile(`\b([a-zA-Z_]\w*)\s*(\{[^}]*\}|\()?`)
	matcher   = regexp.MustCompile(`(\w+)\s*(=~|!~|!=|=)\s*"([^"]*)"`)
	labelList = regexp.MustCompile(`\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)`)
	duration  = regexp.MustCompile(`\[(?:\d+[smhd]|\$__rate_interval)\]`)
	labelUse  = regexp.MustCompile(`(?:\{\{\s*|\$labels\.|__field\.labels\.)(\w+)`)
	word      = regexp.MustCompile(`\w+`)
	keywords  = []string{"and", "or", "unless", "bool", "offset", "group_left", "group_right"}
)

// check returns a message for each metric, label and label value that is not exported. The
// template is the legend or the annotations that show the labels of the query's result.
func (e exported) check(query, template string) (messages []string) {
	var labels, metrics []string
	for _, m := range labelList.FindAllStringSubmatch(query, -1) {
		labels = append(labels, word.FindAllString(m[1], -1)...)
	}
	for _, m := range labelUse.FindAllStringSubmatch(template, -1) {
		labels = append(labels, m[1])
	}
	query = duration.ReplaceAllString(labelList.ReplaceAllString(query, ""), "")
	for _, m := range selector.FindAllStringSubmatch(query, -1) {
		switch name, rest := m[1], m[2]; {
		case rest == "(" || slices.Contains(keywords, name):
		case e[name] == nil:
			messages = append(messages, "there is no metric "+name)
		default:
			metrics = append(metrics, name)
			messages = append(messages, e.checkMatchers(name, rest)...)
		}
	}
	for _, label := range labels {
		if !slices.ContainsFunc(metrics, func(metric string) bool { return e[metric][label] != nil }) {
			messages = append(messages, "no metric of the query has the label "+label)
		}
	}
	return messages
}

func (e exported) checkMatchers(metric, matchers string) (messages []string) {
	for _, m := range matcher.FindAllStringSubmatch(matchers, -1) {
		label, wanted := m[1], []string{m[3]}
		if strings.HasSuffix(m[2], "~") {
			wanted = strings.Split(m[3], "|")
		}
		for _, want := range wanted {
			prefix, open := strings.CutSuffix(want, ".*")
			matches := func(value string) bool { return value == want || open && strings.HasPrefix(value, prefix) }
			if !slices.ContainsFunc(e[metric][label], matches) {
				messages = append(messages, fmt.Sprintf("%s has no series with %s=%q", metric, label, want))
			}
		}
	}
	return messages
}

func TestMisspelledQueriesAreFound(t *testing.T) {
	e := exported{}
	e.addScrape("# HELP other Text.\nops_total{result=\"ok\"} 1\nops_total{result=\"late\"} 1e+06\nleaders 3\n")
	for _, tc := range []struct {
		query, template string
		wrong           int
	}{
		{`sum by (result) (rate(ops_total{job="$job", result=~"ok|la.*"}[$__rate_interval]))`, "{{result}}", 0},
		{`ops_total > on (job) group_left max(leaders offset 2m) unless leaders < 0.5`, "{{ $labels.instance }} {{ $value }}", 0},
		{`HELP + other`, "", 2},
		{`rate(op_total[5m])`, "", 1},
		{`ops_total{results="ok"}`, "", 1},
		{`ops_total{result!~"ok|lat"}`, "", 1},
		{`leaders{result="ok"}`, "", 1},
		{`leaders{instance=~"$node"}`, "", 1},
		{`sum by (job, result) (leaders)`, "", 1},
		{`leaders`, "{{node}} {{ $labels.result }} ${__field.labels.shard}", 3},
	} {
		if got := e.check(tc.query, tc.template); len(got) != tc.wrong {
			t.Errorf("%s: got %q, want %d messages", tc.query, got, tc.wrong)
		}
	}
}
