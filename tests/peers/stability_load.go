package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/tests/harness"
)

// benchReport is a part of what kvctl bench prints.
type benchReport struct {
	Operations int                        `json:"operations"`
	Errors     map[string]int             `json:"errors"`
	Latency    struct{ P99, Max float64 } `json:"latency_us"`
}

// kvctlBench gets and puts with the kvctl beside the contender's kvnode, so that each build has its own client.
func (b *stabilityBench) kvctlBench(ctx context.Context, c *contender, condition string) (report benchReport, err error) {
	cluster := c.system.(*ringfort).cluster
	endpoints, err := cluster.Endpoints()
	if err != nil {
		return report, err
	}
	shape := "--clients 128 --connections 4 --rate 200"
	if condition == saturated {
		shape = "--clients 512 --connections 16"
	}
	args := fmt.Sprintf("bench -o json --load mixed --no-preload --warmup 0s --keys %d --duration %v --timeout %v --endpoints %s %s",
		c.keys, b.Duration, b.timeout, strings.Join(endpoints, ","), shape)
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(c.binary), "kvctl"), strings.Fields(args)...)
	cmd.Env, cmd.Stderr = []string{"HOME=" + cluster.Dir()}, os.Stderr // The user's contexts must not apply.
	harness.EndWithParent(cmd)
	out, err := cmd.Output()
	if err != nil {
		return report, fmt.Errorf("kvctl bench: %w", err)
	}
	err = json.Unmarshal(out, &report)
	return report, err
}

func (r benchReport) cells() []string {
	total := 0
	for _, n := range r.Errors {
		total += n
	}
	failed := fmt.Sprint(total)
	if total > 0 {
		failed += " " + strings.TrimPrefix(fmt.Sprint(r.Errors), "map")
	}
	return []string{failed, fmt.Sprint(r.Operations), fmt.Sprintf("%.0f ms", r.Latency.P99/1e3), fmt.Sprintf("%.0f ms", r.Latency.Max/1e3)}
}
