package ndjson

// source is who writes records. They are told apart by a name that every record of the
// others has.
type source struct {
	store, mark string
	names       []string
	read        func(members) (*Record, error)
}

var (
	sources = []source{
		{"Consul", "flags", []string{"key", "value", "flags", "namespace", "partition"}, consulRecord},
		{"redis-dump", "type", []string{"key", "value", "db", "type", "ttl", "size"}, redisRecord},
	}
	ours = source{"", "", ownNames, ownRecord}
)

func sourceOf(m members) source {
	for _, s := range sources {
		if _, is := m.text[s.mark]; is {
			return s
		}
	}
	return ours
}

// consulRecord takes an entry of consul kv export: the key is text, and the value base64.
// The flags have no place here.
func consulRecord(m members) (*Record, error) {
	key, err := m.bytes("key")
	if err != nil {
		return nil, err
	}
	text, err := m.bytes("value")
	if err != nil {
		return nil, err
	}
	value, err := decodeBase64(`"flags" marks a Consul record, but "value"`, string(text))
	if err != nil {
		return nil, err
	}
	return newRecord(key, value)
}
