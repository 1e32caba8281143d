package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestNormalize(t *testing.T) {
	for _, tc := range []struct{ name, value, want, problem string }{
		{"repair-after", "3600s", "1h", ""},
		{"repair-after", "1d", "24h", ""}, // the stored value has no days
		{"verify-interval", "1w30m", "168h30m", ""},
		{"repair-after", "70m", "1h10m", ""},
		{"repair-after", "70s", "1m10s", ""},
		{"repair-after", "0", "0s", ""},
		{"split-bytes", "2048MiB", "2GiB", ""},
		{"split-bytes", "0", "0", ""},
		{"split-bytes", "1.5GiB", "1536MiB", ""}, // older nodes know only whole numbers of binary units
		{"split-bytes", "100MB", "100000000", ""},
		{"snapshot-rate", "64MiB/s", "64MiB", ""},
		{"verify-rate", "1.024MB/s", "1000KiB", ""},
		{"max-key-bytes", "1KiB", "1024", ""},
		{"max-value-bytes", "4MiB", "4194304", ""},
		{"copysets", "on", "on", ""},
		{"copysets", "yes", "", "not auto, on or off"},
		{"balance", "off", "off", ""},
		{"balance", "", "", "neither on nor off"},
		{"max-value-bytes", "9MiB", "", "between 1 and 8388608"},
		{"election-timeout", "1ms", "", "between 100ms and 1m"},
		{"redis-parallel-users", "loader, etl", "loader,etl", ""},
		{"redis-parallel-users", "loader,", "", "name"},
		{"redis-parallel-users", "on", "", "* for all clients"},
		{"notify-keyspace-events", "EKxgx", "gxKE", ""},
		{"notify-keyspace-events", "", "off", ""},
		{"notify-keyspace-events", "KEA", "", "the class 'A' (all events) is not supported"},
		{"notify-keyspace-events", "Eq", "", "'q' is not a class"},
		{"previous-values", "a/, b/", "a/,b/", ""},
		{"previous-values", "a/*", "", "without the asterisk"},
		{"previous-values", "a/,", "", "1 to 255 bytes"},
		{"previous-values", "on", "", "* for all keys"},
		{"repair-afer", "1h", "", "did you mean repair-after?"},
		{"log-level", "debug", "", "kvctl node log-level"},
		{"data-dir", "x", "", "restart each node with --data-dir"},
		{"nothing like it", "1", "", "are avoid-slow-nodes, balance, copysets, election-timeout"},
	} {
		got, err := Normalize(tc.name, tc.value)
		if got != tc.want || (err == nil) != (tc.problem == "") || !strings.Contains(fmt.Sprint(err), tc.problem) {
			t.Errorf("%s %q: got %q and %v", tc.name, tc.value, got, err)
		}
	}
	for _, s := range new(Config).Live() {
		if got, err := Normalize(s.Name, s.Default); got != s.Default {
			t.Errorf("the default of %s, %s, is shown as %q: %v", s.Name, s.Default, got, err)
		}
	}
}

func TestOverrideSaysWhichSourceWins(t *testing.T) {
	own, _, err := Explain(
		[]string{"--config=f", "--repair-after=1h", "--election-timeout=2s", "--ignore-cluster-settings=election-timeout"},
		Sources{
			Hostname: "n1",
			Env:      func(name string) (string, bool) { return "7", name == "RINGFORT_NODE_SPLIT_LOAD" },
			ReadFile: func(string) ([]byte, error) { return []byte("snapshot-rate: 1MiB\n"), nil },
		})
	if err != nil {
		t.Fatal(err)
	}
	before := own.Live()
	c, err := own.Override(map[string]string{"repair-after": "2h", "election-timeout": "100ms", "split-bytes": "1", "of-a-later-release": "x"})
	if text := fmt.Sprint(err); !strings.Contains(text, "of-a-later-release") || !strings.Contains(text, "value of split-bytes") {
		t.Errorf("the unusable settings are reported as: %v", err)
	}
	got := make(map[string]string)
	for _, s := range c.Live() {
		got[s.Name] = s.Value + " " + string(s.Source)
	}
	for name, want := range map[string]string{
		"repair-after": "2h cluster", "election-timeout": "2s flag", "split-load": "7 environment", "snapshot-rate": "1MiB file", "split-bytes": "auto default",
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	if !slices.Equal(before, own.Live()) {
		t.Error("Override changed the node's own configuration, which a reset returns to")
	}
}

func TestEveryDurationSettingTakesDays(t *testing.T) {
	found := 0
	for _, s := range settings {
		var inHours, inDays Config
		isDuration := s.set(&inHours, "soon") != nil && s.set(&inHours, "24h") == nil
		if !isDuration {
			continue
		}
		found++
		if err := s.set(&inDays, "1d"); err != nil || !reflect.DeepEqual(inDays, inHours) {
			t.Errorf("--%s: 1d differs from 24h: %v", s.name, err)
		}
	}
	if found < 9 {
		t.Errorf("found only %d durations", found)
	}
}

func TestSN10_ASnapshotRateFromAnySourceIsExplicit(t *testing.T) {
	explain := func(args []string, variable, file string) *Config {
		c, _, err := Explain(append([]string{"--name", "n1", "--data-dir", "/data", "--config", "kvnode.yaml"}, args...), Sources{
			Env:      func(name string) (string, bool) { return "64MiB", name == variable },
			ReadFile: func(string) ([]byte, error) { return []byte("zone: a\n" + file), nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	own := explain(nil, "", "")
	stored, err := own.Override(map[string]string{"snapshot-rate": "64MiB"})
	if err != nil {
		t.Fatal(err)
	}
	if _, elastic := own.SnapshotLimit(); !elastic {
		t.Error("a rate that nobody has set is explicit")
	}
	for source, c := range map[Source]*Config{
		FromCluster:     stored,
		FromFlag:        explain([]string{"--snapshot-rate", "64MiB"}, "", ""),
		FromEnvironment: explain(nil, "RINGFORT_NODE_SNAPSHOT_RATE", ""),
		FromFile:        explain(nil, "", "snapshot-rate: 64MiB\n"),
	} {
		if _, elastic := c.SnapshotLimit(); elastic {
			t.Errorf("the rate from the source %q counts as auto", source)
		}
	}
}
