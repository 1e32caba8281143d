package config

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Parse is Explain without where settings come from.
func Parse(args []string, from Sources) (*Config, error) {
	c, _, err := Explain(args, from)
	return c, err
}

func sources(env, files map[string]string) Sources {
	return Sources{
		Env: func(k string) (string, bool) { v, ok := env[k]; return v, ok },
		ReadFile: func(path string) ([]byte, error) {
			content, ok := files[path]
			if !ok {
				return nil, &os.PathError{Op: "open", Path: path, Err: os.ErrNotExist}
			}
			return []byte(content), nil
		},
		Hostname: "host1",
	}
}

func parse(env map[string]string, args ...string) (*Config, error) {
	return Parse(args, sources(env, nil))
}

func TestTheLogFormatMayBeInCapitals(t *testing.T) {
	if c, err := parse(nil, "--log-format", "JSON"); err != nil || c.LogFormat != "json" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestDefaults(t *testing.T) {
	c, err := parse(nil)
	if err != nil {
		t.Fatal(err)
	}
	want := &Config{
		Name: "host1", DataDir: "ringfort-data", Listen: "127.0.0.1:7401", GossipListen: "127.0.0.1:7501",
		AdminListen: "127.0.0.1:7481", NamespaceQuota: 2 << 30,
		LogLevel: slog.LevelInfo, LogFormat: "text", ElectionTimeout: 500 * time.Millisecond,
		DiskStallTimeout: 2 * time.Second, DiskExitTimeout: 15 * time.Second,
		MaxKeyBytes: 4096, MaxValueBytes: 1 << 20, MaxClientMemory: 512 << 20, CacheSize: 128 << 20, StopTimeout: 10 * time.Second, EntriesInFlight: 1,
		MaxLogBytes: Auto, LogBytesPerShard: 16 << 20, MaxRetainedLogBytes: 64 << 30, FlushInterval: Auto, SnapshotRate: Auto, SplitBytes: Auto, SplitLoad: Auto, HistoryKeep: 24 * time.Hour, VerifyInterval: 24 * time.Hour, VerifyRate: Auto, SlowRequestThreshold: 100 * time.Millisecond, RepairAfter: 5 * time.Minute, Balance: true, AvoidSlowNodes: true,
	}
	if d := cmp.Diff(want, c); d != "" {
		t.Fatal(d)
	}
}

func TestFlagBeforeVariableBeforeDefault(t *testing.T) {
	env := map[string]string{
		"RINGFORT_NODE_NAME": "from-env", "RINGFORT_NODE_DATA_DIR": "/env", "RINGFORT_NODE_INSECURE": "true",
		"RINGFORT_NODE_SERVICE_HOST": "10.0.0.1", // of Kubernetes, not ours
	}
	c, err := parse(env, "--name=from-flag", "--listen", "0.0.0.0:7", "--advertise", "me:7",
		"-join", "a:1, b:2", "--log-level", "warn", "--zone", "z1")
	if err != nil {
		t.Fatal(err)
	}
	if c.Name != "from-flag" || c.DataDir != "/env" || !c.Insecure || c.LogLevel != slog.LevelWarn {
		t.Fatalf("%+v", c)
	}
	if d := cmp.Diff([]string{"a:1", "b:2"}, c.Join); d != "" {
		t.Fatal(d)
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"8388608": 8 << 20, "8MiB": 8 << 20, "9 GiB": 9 << 30, "1TiB": 1 << 40, "10485760B": 10 << 20, "100MB": 100e6, "1.5GiB": 3 << 29,
	} {
		c, err := parse(nil, "--max-log-bytes", text)
		if err != nil || c.MaxLogBytes != want {
			t.Errorf("%q: %+v, %v; want %d", text, c, err, want)
		}
	}
	for text, problem := range map[string]string{
		"8MiB/s": "is not a size", "": "is not a size", "-1": "is not a size", "MiB": "is not a size", "1,5GiB": "has a comma", "0.5": "less than a byte",
		"9999999999999TiB": "is not a size", "1KiB": "between 8388608 and",
	} {
		if _, err := parse(nil, "--max-log-bytes="+text); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("%q: %v; want %q", text, err, problem)
		}
	}
	for text, want := range map[string]int64{"auto": 0, "off": -1, "512MiB": 512 << 20} {
		c, err := parse(nil, "--low-space", text, "--ballast-size", text)
		if err != nil || c.LowSpace != want || c.BallastSize != want {
			t.Errorf("%q: %+v, %v; want %d", text, c, err, want)
		}
	}
	for text, problem := range map[string]string{"0": "is not auto, off or a size", "some": "is not auto, off or a size", "1KiB": "between 1048576 and"} {
		if _, err := parse(nil, "--low-space", text); err == nil || !strings.Contains(err.Error(), problem) {
			t.Errorf("%q: %v; want %q", text, err, problem)
		}
	}
	if c, err := parse(nil, "--snapshot-rate", "0"); err != nil || c.SnapshotRate != 0 {
		t.Errorf("no limit: %+v, %v", c, err)
	}
}

func TestAllProblemsAtOnce(t *testing.T) {
	env := map[string]string{"RINGFORT_NODE_MAX_KEY_BYTES": "many"}
	_, err := parse(env, "stray", "--data-dri", "x", "--name", "", "--listen", "nohost",
		"--gossip-listen", "0.0.0.0:7501", "--join", "a:0,b", "--advertise", ":9", "--tls-cert", "c", "--tls-ca", "ca",
		"--log-level", "loud", "--log-format", "xml", "--election-timeout", "1ms", "--max-value-bytes", "9000000", "--sync-pacing", "soon",
		"--zone", "a b", "--frobnicate", "--stop-timeout")
	var problems Problems
	if !errors.As(err, &problems) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []string{
		`unexpected argument "stray"`,
		"unknown flag --data-dri; did you mean --data-dir?",
		"unknown flag --frobnicate",
		"--stop-timeout needs a value",
		"--name must not be empty",
		`--listen "nohost" is not a host:port`,
		"--gossip-listen 0.0.0.0:7501 is reachable from other machines",
		`--join "a:0" has an invalid port`,
		`--join "b" is not a host:port`,
		`--advertise ":9" has no host`,
		"--tls-cert and --tls-key must be set together",
		"--tls-ca requires",
		`--log-level: "loud" is not`,
		`--log-format is "xml"`,
		"--election-timeout is 1ms; it must be between 100ms and 1m0s",
		`RINGFORT_NODE_MAX_KEY_BYTES: "many" is not a size`,
		"--max-value-bytes is 9000000; it must be between 1 and 8388608",
		`--sync-pacing: "soon" is not a duration`,
		`--zone "a b" contains a space`,
	} {
		found := false
		for _, f := range problems {
			found = found || strings.HasPrefix(f, want)
		}
		if !found {
			t.Errorf("missing: %s", want)
		}
	}
	if len(problems) != 19 {
		t.Errorf("%d problems:\n%v", len(problems), problems)
	}
}

func TestOnePortForBothListeners(t *testing.T) {
	_, err := parse(nil, "--name", "x", "--listen", "127.0.0.1:7401", "--gossip-listen", "127.0.0.1:7401")
	if err == nil || !strings.Contains(err.Error(), "gossip needs a separate port") {
		t.Errorf("%v", err)
	}
	if _, err := parse(nil, "--name", "x", "--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0"); err != nil {
		t.Errorf("two free ports: %v", err)
	}
}

// A misspelt variable is a fault; those that Kubernetes makes for a service of
// this name are not.
func TestMisspeltVariables(t *testing.T) {
	names := []string{"PATH", "RINGFORT_NODE_NAME", "RINGFORT_NODE_CONFIG", "RINGFORT_NODE_LISTEN"}
	for _, k := range []string{"SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_GRPC", "PORT", "PORT_7401_TCP", "PORT_7401_TCP_PROTO",
		"PORT_7401_TCP_PORT", "PORT_7401_TCP_ADDR", "PORT_7501_UDP", "SERVICE_PORT_GOSSIP"} {
		names = append(names, "RINGFORT_NODE_"+k)
	}
	env := func(string) (string, bool) { return "", false }
	from := Sources{Env: env, Hostname: "h", EnvNames: func() []string { return names }}
	if _, err := Parse(nil, from); err != nil {
		t.Errorf("%v", err)
	}
	names = append(names, "RINGFORT_NODE_DATADIR", "RINGFORT_NODE_GOSIP_LISTEN", "RINGFORT_NODE_ZONES")
	_, err := Parse(nil, from)
	for _, want := range []string{
		"unknown variable RINGFORT_NODE_DATADIR; did you mean RINGFORT_NODE_DATA_DIR?",
		"RINGFORT_NODE_GOSSIP_LISTEN?", "RINGFORT_NODE_ZONE?",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("missing %q: %v", want, err)
		}
	}
}

func TestListenersBeyondThisMachine(t *testing.T) {
	for _, c := range []struct {
		args []string
		ok   bool
	}{
		{[]string{"--listen", "localhost:1", "--gossip-listen", "[::1]:2"}, true},
		{[]string{"--listen", ":7401"}, false},
		{[]string{"--listen", ":7401", "--insecure"}, false}, // nobody could be sent there
		{[]string{"--listen", ":7401", "--insecure", "--advertise", "a.example:7401"}, true},
		{[]string{"--listen", "0.0.0.0:7401"}, false},
		{[]string{"--listen", "example.com:7401"}, false},
		{[]string{"--listen", "10.0.0.1:7401", "--tls-cert", "c", "--tls-key", "k"}, false},
		{[]string{"--listen", "10.0.0.1:7401", "--tls-cert", "c", "--tls-key", "k", "--insecure"}, true},
		{[]string{"--listen", "10.0.0.1:7401", "--certs", "d"}, true},
		{[]string{"--listen", "10.0.0.1:7401", "--certs", "d", "--certs-optional"}, false},
		{[]string{"--gossip-listen", "10.0.0.1:7501", "--certs", "d", "--certs-optional"}, false},
		{[]string{"--listen", "10.0.0.1:7401", "--certs", "d", "--certs-optional", "--insecure"}, true},
		{[]string{"--gossip-listen", "10.0.0.1:7401", "--tls-cert", "c", "--tls-key", "k"}, false},
		{[]string{"--listen", "10.0.0.1:1", "--gossip-listen", "10.0.0.1:2", "--insecure"}, true},
		{[]string{"--listen", "10.0.0.1:1", "--insecure=false"}, false},
		{[]string{"--admin-listen", "10.0.0.1:1"}, false},
		{[]string{"--admin-listen", "10.0.0.1:1", "--tls-cert", "c", "--tls-key", "k"}, false}, // profiles for everybody
		{[]string{"--admin-listen", ":7481", "--insecure"}, true},
		{[]string{"--admin-listen", "localhost:0"}, true},
		{[]string{"--admin-listen", "off"}, true},
		{[]string{"--admin-listen", "7481"}, false},
	} {
		if _, err := parse(nil, c.args...); (err == nil) != c.ok {
			t.Errorf("%v: %v", c.args, err)
		}
	}
}

func TestEmptyCredentialsDoNotTurnOffTLS(t *testing.T) {
	for _, name := range []string{"certs", "tls-cert", "tls-key", "tls-ca"} {
		if _, err := parse(nil, "--"+name, ""); err == nil || !strings.Contains(err.Error(), "--"+name+" is empty") {
			t.Errorf("--%s: %v", name, err)
		}
	}
	from := sources(map[string]string{"RINGFORT_NODE_CERTS": ""}, map[string]string{"f": "certs: /certs\n"})
	if _, err := Parse([]string{"--config", "f"}, from); err == nil || !strings.Contains(err.Error(), "RINGFORT_NODE_CERTS is empty") {
		t.Errorf("an empty variable: %v", err)
	}
}

func TestHelpAndVersion(t *testing.T) {
	if _, err := parse(nil, "--bad", "--help"); !errors.Is(err, ErrHelp) {
		t.Errorf("got %v", err)
	}
	if _, err := parse(nil, "--version"); !errors.Is(err, ErrVersion) {
		t.Errorf("got %v", err)
	}
	var b strings.Builder
	if err := WriteHelp(&b); err != nil {
		t.Fatal(err)
	}
	for _, s := range settings {
		if !strings.Contains(b.String(), "--"+s.name) {
			t.Errorf("help does not mention --%s", s.name)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("--name=x --listen 127.0.0.1:0 --join a:1")
	f.Add("- -- --= -=x --name")
	f.Fuzz(func(t *testing.T, line string) {
		c, err := parse(nil, strings.Fields(line)...)
		if (c == nil) == (err == nil) {
			t.Fatal("neither a configuration nor an error")
		}
	})
}

// A node that anybody may break is reached from its own machine only, whatever else
// is allowed.
func TestFaultInjectionKeepsToLoopback(t *testing.T) {
	c, err := parse(nil, "--fault-injection", "--listen", "localhost:7401", "--gossip-listen", "[::1]:7501")
	if err != nil || !c.FaultInjection {
		t.Fatalf("%+v, %v", c, err)
	}
	if c, err := parse(nil, "--insecure", "--listen", "0.0.0.0:7401", "--advertise", "me:1"); err != nil || c.FaultInjection {
		t.Errorf("without it: %+v, %v", c, err)
	}
	for _, flag := range []string{"--listen", "--gossip-listen", "--admin-listen"} {
		for _, address := range []string{"10.0.0.1:9", "0.0.0.0:9", ":9", "host:9"} {
			_, err := parse(nil, "--fault-injection", "--insecure", "--advertise", "me:1", flag, address)
			if err == nil || !strings.Contains(err.Error(), "but "+flag+" "+address+" is reachable from other machines") {
				t.Errorf("%s %s: %v", flag, address, err)
			}
		}
	}
	if _, err := parse(nil, "--fault-injection", "--admin-listen", "off"); err == nil || !strings.Contains(err.Error(), "requires --admin-listen") {
		t.Errorf("no admin listener: %v", err)
	}
}

func TestTheDefaultClientMemoryFitsASmallNode(t *testing.T) {
	for memory, want := range map[uint64]int64{0: 512 << 20, 512 << 20: 64 << 20, 1 << 30: 64 << 20, 1536 << 20: 256 << 20, 2 << 30: 512 << 20, 32 << 30: 512 << 20} {
		cfg, _, err := Explain(nil, Sources{Env: func(string) (string, bool) { return "", false }, Hostname: "n1", Memory: memory})
		if err != nil {
			t.Fatal(err)
		}
		if cfg.MaxClientMemory != want {
			t.Errorf("with %d bytes of memory, clients get %d, want %d", memory, cfg.MaxClientMemory, want)
		}
	}
}

func TestTheDefaultCacheFollowsTheMemory(t *testing.T) {
	for _, c := range []struct {
		memory uint64
		args   []string
		want   int64
	}{
		{0, nil, 128 << 20},
		{1 << 30, nil, 128 << 20},
		{32 << 30, nil, 2 << 30},
		{32 << 30, []string{"--cache-size", "128MiB"}, 128 << 20},
	} {
		cfg, _, err := Explain(c.args, Sources{Env: func(string) (string, bool) { return "", false }, Hostname: "n1", Memory: c.memory})
		if err != nil {
			t.Fatal(err)
		}
		if cfg.CacheSize != c.want {
			t.Errorf("%d bytes of memory, flags %q: a cache of %d, want %d", c.memory, c.args, cfg.CacheSize, c.want)
		}
	}
}

func TestANodeStepsDownWellBeforeItExits(t *testing.T) {
	if _, err := parse(nil, "--disk-stall-timeout", "10s"); err == nil || !strings.Contains(err.Error(), "at least twice --disk-stall-timeout") {
		t.Errorf("with the default exit timeout: %v", err)
	}
	if _, err := parse(nil, "--disk-stall-timeout", "10s", "--disk-exit-timeout", "20s"); err != nil {
		t.Error(err)
	}
}
