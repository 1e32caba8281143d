package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/text/spelling"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the live settings: those that a cluster setting overrides while the node runs.

// Source says where the value of a live setting comes from.
type Source string

// The sources, each of which overrides those after it.
const (
	FromCluster     Source = "cluster"
	FromFlag        Source = "flag"
	FromEnvironment Source = "environment"
	FromFile        Source = "file"
	FromDefault     Source = "default"
)

// LiveSetting describes a live setting. Its values have the syntax of the flag.
type LiveSetting struct {
	Name, Help, Default, Value string
	Source                     Source
}

// Live returns the live settings in the order of their names.
func (c *Config) Live() (live []LiveSetting) {
	for _, s := range settings {
		if s.live != nil {
			live = append(live, LiveSetting{Name: s.name, Help: s.help, Default: s.def, Value: s.format(c), Source: cmp.Or(c.LiveSources[s.name], FromDefault)})
		}
	}
	slices.SortFunc(live, func(a, b LiveSetting) int { return strings.Compare(a.Name, b.Name) })
	return live
}

// Shared returns the settings that should be equal on all nodes, by flag name. If they differ,
// the behavior of the cluster depends on which node leads.
func (c *Config) Shared(clusterVersion int) map[string]string {
	shared := make(map[string]string)
	for _, s := range settings {
		if !s.shared {
			continue
		}
		value := s.live(c)
		if isAuto(value) {
			if clusterVersion < shardmap.OldestLevel { // a node without a map cannot know the form that the others use
				continue
			}
			value = "auto"
			if !feature.SharedAuto.EnabledAt(clusterVersion) {
				value = s.sharedAuto
			}
		}
		shared[s.name] = plainText(value) // in one form on all nodes, for comparison
	}
	return shared
}

// Override returns a copy of c with the cluster settings applied. The error lists those that are
// invalid, as they may be if a later release stored them. The copy has all the others.
func (c *Config) Override(cluster map[string]string) (*Config, error) {
	result := *c
	result.LiveSources = maps.Clone(c.LiveSources)
	var invalid []error
	for _, name := range slices.Sorted(maps.Keys(cluster)) {
		if name != prefixquota.Setting && name != shardmap.BackupKeysSetting && !slices.Contains(c.IgnoreClusterSettings, name) {
			_, err := result.setLive(name, cluster[name])
			invalid = append(invalid, err)
		}
	}
	return &result, errors.Join(invalid...)
}

// Normalize validates the value of a cluster setting and returns it as Live would show it.
func Normalize(name, value string) (string, error) { return new(Config).setLive(name, value) }

// CheckStorable returns an error if some nodes of a cluster at the given version would not know a setting.
func CheckStorable(name string, clusterVersion int) error {
	if name == NamespaceQuota {
		return feature.NamespaceQuota.Require(clusterVersion)
	}
	return nil
}

// CheckLiveName returns an error unless name is that of a live setting.
func CheckLiveName(name string) error {
	_, err := findLive(name)
	return err
}

func findLive(name string) (setting, error) {
	var names []string
	for _, s := range settings {
		switch {
		case name == "log-level":
			return setting{}, errors.New("log-level is not a cluster setting; kvctl node log-level changes it on a running node")
		case name == prefixquota.Setting:
			return setting{}, errors.New("storage quotas are not changed as a setting; use kvctl quota")
		case name == shardmap.BackupKeysSetting:
			return setting{}, errors.New("the backup keys are not changed as a setting; use kvctl backup create with --to-key or --no-encryption")
		case s.name == name && s.live == nil:
			return s, fmt.Errorf("%s is not a cluster setting; restart each node with --%[1]s to change it", name)
		case s.name == name:
			return s, nil
		case s.live != nil:
			names = append(names, s.name)
		}
	}
	if near := spelling.Nearest(name, names); len(near) > 0 {
		return setting{}, fmt.Errorf("unknown setting %.80q; did you mean %s?", name, near[0])
	}
	slices.Sort(names)
	return setting{}, fmt.Errorf("unknown setting %.80q; the cluster settings are %s", name, strings.Join(names, ", "))
}

// setLive applies a cluster setting and returns its normalized value. After an error, c is unchanged.
func (c *Config) setLive(name, value string) (string, error) {
	s, err := findLive(name)
	if err != nil {
		return "", err
	}
	changed := *c
	if err := s.set(&changed, value); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	for _, problem := range changed.problems() { // each begins with its flag
		if rest, ours := strings.CutPrefix(problem, "--"+name+" "); ours {
			return "", fmt.Errorf("the new value of %s %s", name, rest)
		}
	}
	*c = changed
	c.noteSource(s, FromCluster)
	return s.format(c), nil
}

func (c *Config) noteSource(s setting, source Source) {
	if s.live == nil || source == FromDefault {
		return
	}
	if c.LiveSources == nil {
		c.LiveSources = make(map[string]Source)
	}
	c.LiveSources[s.name] = source
}

// kindOf classifies a source that resolve has returned.
func (s setting) kindOf(source string) Source {
	switch source {
	case "--" + s.name:
		return FromFlag
	case s.envName():
		return FromEnvironment
	case "default":
		return FromDefault
	}
	return FromFile
}

// format returns the value of a live setting as a person would type it: 64GiB, 5m.
func (s setting) format(c *Config) string {
	if isAuto(s.live(c)) {
		return "auto"
	}
	text := plainText(s.live(c))
	switch value := s.live(c).(type) {
	case time.Duration:
		return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(text)
	case int64:
		return sizeText(value)
	}
	return text
}

// sizeText is exact, and has the largest binary unit that fits. Cluster settings are stored in this form, which
// nodes of every release can read.
func sizeText(bytes int64) string {
	unit := ""
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if bytes == 0 || bytes%1024 != 0 {
			break
		}
		bytes, unit = bytes/1024, larger
	}
	return fmt.Sprint(bytes, unit)
}

func plainText(value any) string {
	switch value {
	case true:
		return "on"
	case false:
		return "off"
	}
	return fmt.Sprint(value)
}
