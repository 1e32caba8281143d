package resp

import (
	"context"

	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/notify"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

// This file connects subscribers to keyspace notifications, and decides which of them they may see (KN2).

// notificationsSetting is the one parameter that CONFIG SET can change.
const notificationsSetting = "notify-keyspace-events"

// listening is the part of a connection in the node's notifications.
type listening struct {
	listener *notify.Listener // nil without topics
	topics   int              // its subscriptions that concern notifications
}

func (c *conn) concernsNotifications(t pubsub.Topic) bool { return !c.sentinel && notify.Concerns(t) }

// awaitNotifications precedes the subscriptions to some topics, so that they miss no event (KN1). The caller
// must call releaseListener after them.
func (c *conn) awaitNotifications(kind pubsub.Kind, names [][]byte) error {
	concerned := false
	for _, name := range names {
		if t := (pubsub.Topic{Kind: kind, Name: string(name)}); c.concernsNotifications(t) {
			concerned = true
			c.warnIfStarved(t)
		}
	}
	if !concerned {
		return nil
	}
	if c.listening.listener == nil {
		c.listening.listener = c.opts.Notifier.Listen(c.pubsub.Drop)
	}
	ctx, cancel := context.WithTimeout(c.life, executor.Timeout)
	defer cancel()
	return c.opts.Notifier.Await(ctx)
}

func (c *conn) warnIfStarved(t pubsub.Topic) {
	classes := c.opts.Notifier.Classes()
	if classes.Starves(t) && c.warnings.due("notifications", c.opts.Executor.Now()) {
		c.opts.Logger.Warn("a Redis client has subscribed to keyspace notifications that are not sent; "+
			"kvctl settings set notify-keyspace-events KEgx turns on del and expired, and there are no others",
			"from", c.socket.raw.RemoteAddr(), "channel", t.Name, "classes", classes)
	}
}

// addTopic subscribes, and counts the topics that need the listener.
func (c *conn) addTopic(t pubsub.Topic) error {
	isNew := !c.pubsub.Has(t)
	err := c.pubsub.Subscribe(t)
	if err == nil && isNew && c.concernsNotifications(t) {
		c.listening.topics++
	}
	return err
}

// removeTopic is the inverse of addTopic.
func (c *conn) removeTopic(t pubsub.Topic) {
	if c.pubsub.Has(t) && c.concernsNotifications(t) {
		c.listening.topics--
	}
	c.pubsub.Unsubscribe(t)
	c.releaseListener()
}

// releaseListener lets the node end its watch if no subscription needs it (KN3).
func (c *conn) releaseListener() {
	if c.listening.topics == 0 {
		c.listening.listener.Close()
		c.listening.listener = nil
	}
}

// wantsNotification keeps the keys of others from filling a subscriber's queue. It lets those through that
// will make checkNotification disconnect it. It may be called from any goroutine.
func (c *conn) wantsNotification(d pubsub.Delivery) bool {
	login := *c.lastLogin.Load()
	return c.opts.MayRead(login, d.Key) || !c.opts.MayRead(login, d.Channel)
}

// checkNotification is checkChannel without the limit on the length, which the key may use up by itself.
func (c *conn) checkNotification(d pubsub.Delivery) error {
	return c.opts.Executor.AuthorizeChannel(c.ctx, kvserver.VerbSubscribe, d.Channel)
}

// revealsKey reports whether a message is about a key that the user may not read now.
func (c *conn) revealsKey(d pubsub.Delivery) bool {
	return d.Key != nil && !c.opts.MayRead(c.ctx, d.Key)
}
