package config

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/certs"
)

const allUsers = "*"

// ParallelPipelinesFor reports whether a user's Redis pipelines keep their order only within each slot by
// default. The name is empty for a client without a user.
func (c *Config) ParallelPipelinesFor(user string) bool {
	return c.RedisParallelPipelines || slices.Contains(c.RedisParallelUsers, user) || slices.Contains(c.RedisParallelUsers, allUsers)
}

func setParallelUsers(c *Config, v string) error {
	c.RedisParallelUsers = nil
	switch v {
	case "off":
		return nil
	case "on":
		return errors.New("name the users, or * for all clients")
	}
	for user := range strings.SplitSeq(v, ",") {
		user = strings.TrimSpace(user)
		if err := (certs.Identity{Kind: certs.User, Name: user}).Check(); err != nil && user != allUsers {
			return err
		}
		c.RedisParallelUsers = append(c.RedisParallelUsers, user)
	}
	return nil
}

func parallelUsersText(c *Config) any { return cmp.Or(strings.Join(c.RedisParallelUsers, ","), "off") }
