package config

import "strconv"

// Shared returns the settings that should be equal on all nodes, by flag name. If they differ,
// the behavior of the cluster depends on which node leads.
func (c *Config) Shared() map[string]string {
	balance := "off"
	if c.Balance {
		balance = "on"
	}
	return map[string]string{
		"balance":          balance,
		"election-timeout": c.ElectionTimeout.String(),
		"max-key-bytes":    strconv.Itoa(c.MaxKeyBytes),
		"max-value-bytes":  strconv.Itoa(c.MaxValueBytes),
		"repair-after":     c.RepairAfter.String(),
		"split-bytes":      strconv.FormatInt(c.SplitBytes, 10),
		"split-load":       strconv.Itoa(c.SplitLoad),
		"verify-interval":  c.VerifyInterval.String(),
		"verify-rate":      strconv.FormatInt(c.VerifyRate, 10),
	}
}
