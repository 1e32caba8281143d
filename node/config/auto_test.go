package config

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

func explainOn(t *testing.T, memory uint64, args ...string) *Config {
	t.Helper()
	c, _, err := Explain(args, Sources{Env: func(string) (string, bool) { return "", false }, Hostname: "n1", Memory: memory})
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return c
}

func TestNoSettingChangesWhenItIsSetToItsDefault(t *testing.T) {
	for _, memory := range []uint64{0, 1 << 30, 64 << 30} {
		want := explainOn(t, memory)
		for _, s := range settings {
			if s.def == "" {
				continue
			}
			got := explainOn(t, memory, "--"+s.name+"="+s.def)
			if d := cmp.Diff(want, got, cmpopts.IgnoreFields(Config{}, "LiveSources")); d != "" {
				t.Errorf("--%s=%s with %d bytes of memory: %s", s.name, s.def, memory, d)
			}
		}
	}
}

func TestOnlyAutoIsAdapted(t *testing.T) {
	byDefault, given := explainOn(t, 0), explainOn(t, 0, "--verify-rate=16MiB", "--split-load=10000")
	if _, most := byDefault.VerifyRates(); most != 128<<20 {
		t.Errorf("the default verification rate can rise to %d", most)
	}
	if _, most := given.VerifyRates(); most != 16<<20 {
		t.Errorf("a verification rate of 16MiB can rise to %d", most)
	}
	if _, ifBusy := byDefault.SplitLoadLimit(); !ifBusy {
		t.Error("the default split-load applies to a leader that is not busy")
	}
	if _, ifBusy := given.SplitLoadLimit(); ifBusy {
		t.Error("a split-load of 10000 applies only to a busy leader")
	}
}

func TestANegativeNumberIsNotAuto(t *testing.T) {
	for _, arg := range []string{"--split-load=-1", "--flush-interval=-1ns", "--snapshot-rate=-1"} {
		if _, err := parse(nil, arg); err == nil {
			t.Errorf("%s was accepted", arg)
		}
	}
}

func TestAutoDiffersFromANumberOnceOlderNodesAreGone(t *testing.T) {
	c := explainOn(t, 0)
	during, after := c.Shared(feature.SharedAuto.Level-1), c.Shared(feature.SharedAuto.Level)
	for name, number := range map[string]string{"split-bytes": "68719476736", "split-load": "10000", "verify-rate": "16777216"} {
		if during[name] != number || after[name] != "auto" {
			t.Errorf("%s is reported as %s during an upgrade and as %s afterward, want %s and auto", name, during[name], after[name], number)
		}
		if value, found := c.Shared(shardmap.FirstLevel)[name]; found {
			t.Errorf("a node without a map reports %s as %s", name, value)
		}
	}
}
