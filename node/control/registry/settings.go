package registry

import "strings"

const settingPrefix = "setting/"

// SettingEntry stores a cluster setting. An empty value resets it; deleting the key instead would not
// raise the epoch of the map (REG1).
func SettingEntry(name, value string) Entry {
	return Entry{Key: []byte(settingPrefix + name), Value: []byte(value)}
}

// IsSetting reports whether a key is that of a setting.
func IsSetting(key []byte) bool { return strings.HasPrefix(string(key), settingPrefix) }

// AddSetting adds an entry to settings, which may be nil, if the entry is a setting that has a value.
func AddSetting(settings map[string]string, key, value []byte) map[string]string {
	name, isSetting := strings.CutPrefix(string(key), settingPrefix)
	if !isSetting || len(value) == 0 {
		return settings
	}
	if settings == nil {
		settings = make(map[string]string)
	}
	settings[name] = string(value)
	return settings
}
