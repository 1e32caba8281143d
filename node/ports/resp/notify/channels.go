package notify

import (
	"strings"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

// This file has the names of the channels.

// Classes are the letters of the setting notify-keyspace-events.
type Classes string

const (
	keyspacePrefix = "__keyspace@" // the channel names the key, and the message the event
	keyeventPrefix = "__keyevent@" // the other way round
)

// events has the name and the class that Redis gives to each type of event that is sent.
var events = map[client.EventType]struct{ name, class string }{
	client.EventDelete: {"del", "g"},
	client.EventExpire: {"expired", "x"},
}

func (c Classes) has(anyOf string) bool { return strings.ContainsAny(string(c), anyOf) }

func (c Classes) on() bool { return c.has("KE") && c.has("gx") }

// exceeds reports whether c has a class that other lacks.
func (c Classes) exceeds(other Classes) bool {
	return strings.ContainsFunc(string(c), func(class rune) bool { return !other.has(string(class)) })
}

func channel(prefix string, db database.Number, name string) string {
	return prefix + db.String() + "__:" + name
}

// publish passes the messages for an event on a stored key to send, in the order of Redis.
func (c Classes) publish(e client.Event, send func(channel, payload, storedKey string)) {
	event := events[e.Type]
	db, key := database.Split(e.Key)
	if !c.has(event.class) || db == database.Namespaces {
		return
	}
	if c.has("K") {
		send(channel(keyspacePrefix, db, key), event.name, e.Key)
	}
	if c.has("E") {
		send(channel(keyeventPrefix, db, event.name), key, e.Key)
	}
}

// Concerns reports whether a subscription may match notifications. It errs toward true.
func Concerns(t pubsub.Topic) bool { return mayMatch(t, keyspacePrefix) || mayMatch(t, keyeventPrefix) }

// mayMatch reports whether a topic may match channels that begin with a prefix.
func mayMatch(t pubsub.Topic, prefix string) bool {
	switch t.Kind {
	case pubsub.Channel:
		return strings.HasPrefix(t.Name, prefix)
	case pubsub.Pattern:
		literal := glob.Pattern(t.Name).Prefix()
		return strings.HasPrefix(literal, prefix) || strings.HasPrefix(prefix, literal)
	}
	return false
}

// Starves reports whether a subscription is meant for notifications, but gets none with these classes.
func (c Classes) Starves(t pubsub.Topic) bool {
	if !strings.HasPrefix(t.Name, "__key") || !Concerns(t) {
		return false
	}
	if !c.on() {
		return true
	}
	return !(c.has("K") && mayMatch(t, keyspacePrefix) || c.has("E") && c.hasEventChannel(t))
}

func (c Classes) hasEventChannel(t pubsub.Topic) bool {
	for db := range database.Count {
		for _, event := range events {
			name := channel(keyeventPrefix, db, event.name)
			if c.has(event.class) && (t.Name == name || t.Kind == pubsub.Pattern && glob.Pattern(t.Name).Matches(name)) {
				return true
			}
		}
	}
	return false
}
