package config

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringfort/ringfort/internal/kverr"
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

func TestAutoAgreesWithTheDefaultsOfOlderNodes(t *testing.T) {
	shared := explainOn(t, 0).Shared()
	for name, want := range map[string]string{"split-load": "10000", "verify-rate": "16777216"} {
		if shared[name] != want {
			t.Errorf("%s is reported as %s, want %s", name, shared[name], want)
		}
	}
}

func TestAutoIsStoredOnlyIfAllNodesCanReadIt(t *testing.T) {
	const before = shardmap.AutoSettingsLevel - 1
	for _, name := range []string{"snapshot-rate", "split-load", "verify-rate"} {
		if err := CheckStorable(name, "auto", before); !errors.Is(err, kverr.Conflict) {
			t.Errorf("%s during an upgrade: %v", name, err)
		}
		if err := CheckStorable(name, "auto", shardmap.AutoSettingsLevel); err != nil {
			t.Errorf("%s after the upgrade: %v", name, err)
		}
	}
	for name, value := range map[string]string{"history-bytes": "auto", "copysets": "auto", "snapshot-rate": "64MiB", "split-load": ""} {
		if err := CheckStorable(name, value, before); err != nil {
			t.Errorf("%s %q, which older nodes know: %v", name, value, err)
		}
	}
}
