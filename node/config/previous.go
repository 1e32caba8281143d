package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/ringfort/ringfort/raftstore/state"
)

func setPreviousValues(c *Config, v string) error {
	if v == "off" {
		c.PreviousValues = nil
		return nil
	}
	if v == "on" {
		return errors.New("name the key prefixes, or * for all keys")
	}
	var prefixes state.PreviousPrefixes
	for prefix := range strings.SplitSeq(v, ",") {
		prefix = strings.TrimSpace(prefix)
		if prefix != state.AllKeys && strings.HasSuffix(prefix, "*") {
			return fmt.Errorf("%.80q looks like a pattern; give the prefix without the asterisk", prefix)
		}
		prefixes = append(prefixes, prefix)
	}
	c.PreviousValues = prefixes
	return prefixes.Validate()
}

func previousValuesText(c *Config) any { return cmp.Or(strings.Join(c.PreviousValues, ","), "off") }
