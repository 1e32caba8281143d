package notify

import (
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
)

func TestTheRemovalOfANamespaceIsNoKeyspaceEvent(t *testing.T) {
	removal := client.Event{Type: client.EventDelete, Key: string(database.NamespaceKey("app"))}
	Classes("KEg").publish(removal, func(channel, payload, _ string) { t.Errorf("%s has got %q", channel, payload) })
}
