package config

import (
	"cmp"
	"fmt"
	"strings"
)

// Notifications is the name of the setting for Redis keyspace notifications, as in Redis.
const Notifications = "notify-keyspace-events"

// notificationClasses are the supported ones, in the order in which Redis shows them.
const notificationClasses = "gxKE"

// otherClasses describes the remaining classes of Redis.
var otherClasses = map[rune]string{
	'A': "all events", '$': "string commands", 'l': "list commands", 's': "set commands", 'h': "hash commands", 'z': "sorted set commands",
	't': "stream commands", 'd': "module events", 'e': "evictions", 'm': "key misses", 'n': "new keys",
}

// ParseNotifications returns classes of keyspace notifications as Redis shows them. No classes means off.
func ParseNotifications(letters string) (classes string, _ error) {
	const advice = "use g (deletions) or x (expirations) with K or E, as in Egx"
	for _, letter := range letters {
		if meaning, known := otherClasses[letter]; known {
			return "", fmt.Errorf("the class %q (%s) is not supported; %s", letter, meaning, advice)
		}
		if !strings.ContainsRune(notificationClasses, letter) {
			return "", fmt.Errorf("%q is not a class of events; %s", letter, advice)
		}
	}
	for _, class := range notificationClasses {
		if strings.ContainsRune(letters, class) {
			classes += string(class)
		}
	}
	return classes, nil
}

func setNotifications(c *Config, v string) (err error) {
	if v == "off" {
		v = ""
	}
	c.NotificationClasses, err = ParseNotifications(v)
	return err
}

func notificationsText(c *Config) any { return cmp.Or(c.NotificationClasses, "off") }
