package main

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/workload"
)

// options are the flags that compare, scale and cache share.
type options struct {
	Bin          string                `json:"-"`
	JSON         string                `json:"-"`
	Variants     []variant             `json:"ringfort"`
	Loads        []load                `json:"-"`
	Distribution workload.Distribution `json:"distribution,omitempty"`
	Keys         int                   `json:"keys"`
	ValueSize    int                   `json:"value_size"`
	TLS          bool                  `json:"tls"`
	Seed         uint64                `json:"seed"`
	Rounds       int                   `json:"rounds"`
	Duration     time.Duration         `json:"duration_ns"`
	Warmup       time.Duration         `json:"warmup_ns"`
	Settle       time.Duration         `json:"settle_ns"`
	Delay        time.Duration         `json:"delay_ns,omitempty"`
	RoundTrip    time.Duration         `json:"round_trip_ns,omitempty"` // as measured with Delay

	firstPort int    // see setup
	draws     uint64 // rounds so far; each has its own seed
	reshards  bool   // the command accepts variants with Reshard
}

func (o *options) register(f *flag.FlagSet, loads string) {
	f.StringVar(&o.Bin, "bin", "bin", "directory of the server programs; others are looked for on PATH")
	f.StringVar(&o.JSON, "json", "", "`file` for the results of every round")
	f.Func("ringfort", "a Ringfort `variant`, name=[path/to/kvnode][,shards=N][,keys=N][,--node-flag=value...]; may be repeated.\n"+
		"With shards=N, automatic splits and merges are off. The commands scale and turns also accept reshard=N", func(text string) error {
		v, err := parseVariant(text)
		if slices.ContainsFunc(o.Variants, func(other variant) bool { return other.Name == v.Name }) {
			return errors.New("the name is taken")
		}
		if v.Reshard > 0 && !o.reshards {
			return errors.New("only the commands scale and turns accept reshard=N")
		}
		o.Variants = append(o.Variants, v)
		return err
	})
	listFlag(f, &o.Loads, "loads", loads, "put, get, gets/puts in percent, or the YCSB mixes A, B, C and F", parseLoad)
	f.Func("distribution", "uniform or zipfian keys (default: zipfian for the YCSB mixes, otherwise uniform)", func(text string) error {
		o.Distribution = workload.Distribution(text)
		return o.Distribution.Validate()
	})
	f.IntVar(&o.ValueSize, "value-size", 256, "bytes of each value")
	f.BoolVar(&o.TLS, "tls", false, "use mutual TLS for clients and between servers")
	f.Uint64Var(&o.Seed, "seed", 1, "seed of keys, operations and values")
	f.IntVar(&o.Rounds, "rounds", 3, "how often each measurement is made")
	f.DurationVar(&o.Duration, "duration", 4*time.Second, "length of each measurement")
	f.DurationVar(&o.Delay, "delay", 0, "round-trip time to add to every connection, of clients and between servers; needs root")
	f.DurationVar(&o.Warmup, "warmup", 500*time.Millisecond, "unmeasured load before each measurement")
	f.DurationVar(&o.Settle, "settle", 2*time.Minute, "longest wait for idle servers after the preload; before each measurement, a 40th of it")
}

func (o *options) check() error {
	return errors.Join(
		require(o.Keys > 0 && o.Rounds > 0 && o.Duration > 0, "-keys, -rounds and -duration must be positive"),
		require(o.ValueSize >= 0 && o.Warmup >= 0 && o.Settle >= 0 && o.Delay >= 0, "-value-size, -warmup, -settle and -delay must not be negative"))
}

// variants are the Ringfort configurations to measure.
func (o *options) variants() []variant {
	if len(o.Variants) == 0 {
		return []variant{{Name: "Ringfort"}}
	}
	return o.Variants
}

// listFlag defines a flag that holds a comma-separated list.
func listFlag[T any](f *flag.FlagSet, list *[]T, name, preset, usage string, parse func(string) (T, error)) {
	set := func(text string) error {
		*list = nil
		for part := range strings.SplitSeq(text, ",") {
			item, err := parse(part)
			if err != nil {
				return err
			}
			*list = append(*list, item)
		}
		return nil
	}
	if preset == "" {
		f.Func(name, "a `list`: "+usage, set)
		return
	}
	f.Func(name, fmt.Sprintf("a `list`: %s (default %s)", usage, preset), set)
	if err := set(preset); err != nil {
		panic(err)
	}
}

func parseCount(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%q is not a positive number", text)
	}
	return n, nil
}

type load struct {
	name string
	mix  workload.Mix
}

func parseLoad(name string) (load, error) {
	mix, err := workload.ParseMix(name)
	return load{name, mix}, err
}

// shape is a number of callers and of the client objects that they share.
type shape struct{ callers, clients int }

func (s shape) String() string { return fmt.Sprintf("%d/%d", s.callers, s.clients) }

func parseShape(text string) (shape, error) {
	left, right, _ := strings.Cut(text, "/")
	callers, errCallers := parseCount(left)
	clients, errClients := parseCount(right)
	if errCallers != nil || errClients != nil || clients > callers {
		return shape{}, fmt.Errorf("%q is not callers/client-objects, such as 256/64", text)
	}
	return shape{callers, clients}, nil
}

// variant is a build and configuration of Ringfort. Zero values mean the defaults.
type variant struct {
	Name   string   `json:"name"`
	Binary string   `json:"binary,omitempty"`
	Shards int      `json:"shards,omitempty"`
	Keys   int      `json:"keys,omitempty"`
	Flags  []string `json:"flags,omitempty"`
	// Reshard is the number of shards that the running cluster is brought to before it is measured.
	Reshard int `json:"reshard,omitempty"`
}

func parseVariant(text string) (v variant, err error) {
	parts := strings.Split(text, ",")
	var ok bool
	if v.Name, v.Binary, ok = strings.Cut(parts[0], "="); !ok || v.Name == "" {
		return v, errors.New("it must start with name=path, or name= for the default kvnode")
	}
	for _, part := range parts[1:] {
		switch name, value, _ := strings.Cut(part, "="); {
		case name == "shards":
			v.Shards, err = parseCount(value)
		case name == "reshard":
			v.Reshard, err = parseCount(value)
		case name == "keys":
			v.Keys, err = parseCount(value)
		case strings.HasPrefix(name, "-"):
			v.Flags = append(v.Flags, part)
		default:
			err = fmt.Errorf("%q is not shards=N, reshard=N, keys=N or a flag of kvnode", part)
		}
		if err != nil {
			break
		}
	}
	return v, err
}

// find returns the path of the variant's kvnode and its whole version line, which tells builds apart.
// The cache size follows it, since the default depends on the machine.
func (v variant) find(bin string) (path, version string, err error) {
	program := "kvnode"
	if v.Binary != "" {
		if program, err = filepath.Abs(v.Binary); err != nil {
			return "", "", err
		}
		bin = "/"
	}
	if path, version, err = find(bin, program); err != nil {
		return "", "", err
	}
	cache, err := cacheSize(path, v.Flags)
	return path, version + ", cache of " + cache, err
}

var cacheSetting = regexp.MustCompile(`(?m)^cache-size: "(.+?)"`)

// cacheSize asks kvnode for the --cache-size that it would run with.
func cacheSize(kvnode string, flags []string) (string, error) {
	out, err := exec.Command(kvnode, append([]string{"config", "show"}, flags...)...).CombinedOutput()
	match := cacheSetting.FindSubmatch(out)
	if err != nil || match == nil {
		return "", fmt.Errorf("%s config show does not print the cache size: %s", kvnode, out)
	}
	return string(match[1]), nil
}

// defaultCacheMiB is the cache of a node on this machine that has no --cache-size.
func defaultCacheMiB(bin string) (mib uint, err error) {
	kvnode, _, err := find(bin, "kvnode")
	if err != nil {
		return 0, err
	}
	size, err := cacheSize(kvnode, nil)
	if err == nil {
		_, err = fmt.Sscanf(size, "%dMiB", &mib)
	}
	return mib, err
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

// find returns the path of a program, in bin or on PATH, and what it prints for --version.
func find(bin, program string) (path, version string, err error) {
	if path, err = filepath.Abs(filepath.Join(bin, program)); err != nil {
		return "", "", err
	}
	if _, err := exec.LookPath(path); err != nil {
		if path, err = exec.LookPath(program); err != nil {
			return "", "", err
		}
	}
	out, err := exec.Command(path, "--version").Output()
	return path, strings.TrimSpace(string(out)), err
}
