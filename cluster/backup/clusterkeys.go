package backup

import (
	"maps"

	"github.com/ringfort/ringfort/shardmap"
)

// This file passes the encryption of a cluster on to its standby and to a cluster that is restored from it.

// WithKeys returns the settings that accompany data which is encrypted for toKey. The data knows better
// than the settings, which lack the keys from the nodes' environment and those of earlier releases.
func WithKeys(settings map[string]string, toKey string) map[string]string {
	if toKey == "" {
		return settings
	}
	all := map[string]string{}
	maps.Copy(all, settings)
	all[shardmap.BackupKeysSetting] = toKey
	return all
}

// KeysToInherit returns the public keys of the newest encrypted data that p restores, or "" if there is none.
func (p *Past) KeysToInherit() string {
	toKey := p.ToKey
	for _, s := range p.Steps {
		if s.ToKey != "" {
			toKey = s.ToKey
		}
	}
	return toKey
}
