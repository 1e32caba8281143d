package bench

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/bench"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func TestBenchReportUsesSingularAndPlural(t *testing.T) {
	for n, wants := range map[int][]string{
		1: {"put, 1 client, 1 connection, 1 key of 1 byte,", "1 retry, 1 redirect, 1 election,"},
		2: {"put, 2 clients, 2 connections, 2 keys of 2 bytes,", "2 retries, 2 redirects, 2 elections,"},
	} {
		var out strings.Builder
		err := printBench(&output.Printer{Stdout: &out}, &bench.Report{
			Load: bench.LoadPut, Clients: n, Conns: n, Keys: n, ValueSize: n,
			Retries: uint64(n), Redirects: uint64(n), ElectionsWon: uint64(n),
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range wants {
			if !strings.Contains(out.String(), want) {
				t.Errorf("the report lacks %q:\n%s", want, &out)
			}
		}
	}
}

func TestTheValueSizeTakesAUnit(t *testing.T) {
	flags := Command(&cmdenv.Env{}).Flags()
	if err := flags.Set("value-size", "1.5KiB"); err != nil {
		t.Fatal(err)
	}
	if got := flags.Lookup("value-size").Value.String(); got != "1536" {
		t.Errorf("the size is %s", got)
	}
}

func TestBenchErrorsNameTheFlag(t *testing.T) {
	for flag, value := range map[string]string{
		"load": "x", "distribution": "x", "rate": "-1", "clients": "0", "connections": "0",
		"duration": "0s", "warmup": "-1s", "value-size": "-1", "keys": "0", "read-ratio": "2",
	} {
		cmd := Command(&cmdenv.Env{})
		if err := cmd.Flags().Set(flag, value); err != nil {
			t.Fatal(err)
		}
		if err := cmd.RunE(cmd, nil); err == nil || !strings.HasPrefix(err.Error(), "--"+flag+": ") {
			t.Errorf("--%s %s: %v", flag, value, err)
		}
	}
}
