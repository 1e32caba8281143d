package pubsub

import (
	"iter"

	radix "github.com/hashicorp/go-immutable-radix"

	"github.com/ringfort/ringfort/node/ports/resp/glob"
)

// Kind is a type of subscription. The numbers are sent between nodes.
type Kind uint8

// The kinds.
const (
	Channel Kind = iota
	Pattern
	ShardChannel // a separate namespace, which no pattern matches
	kinds
)

// Topic is what a client subscribes to.
type Topic struct {
	Kind Kind
	Name string
}

// topicOverhead estimates the memory of an entry in the index beside its name.
const topicOverhead = 512

func (t Topic) size() int { return topicOverhead + len(t.Name) }

func (t Topic) prefix() []byte { return []byte(glob.Pattern(t.Name).Prefix()) }

// audience is the subscribers of a topic in the whole cluster.
type audience struct {
	topic  Topic
	local  map[*Session]struct{}
	remote map[*link]int
}

// count accepts nil, which is the audience of an unknown topic.
func (a *audience) count() int {
	if a == nil {
		return 0
	}
	n := len(a.local)
	for _, subscribers := range a.remote {
		n += subscribers
	}
	return n
}

type audiences = map[string]*audience

// index finds the audiences of a message. It tests only the patterns whose literal prefix fits.
type index struct {
	byName   [kinds]audiences
	byPrefix *radix.Tree // of audiences
}

func newIndex() index { return index{byName: [kinds]audiences{{}, {}, {}}, byPrefix: radix.New()} }

func (x *index) find(t Topic) *audience { return x.byName[t.Kind][t.Name] }

// siblings returns the patterns that have the same literal prefix as t.
func (x *index) siblings(t Topic) audiences {
	found, _ := x.byPrefix.Get(t.prefix())
	siblings, _ := found.(audiences)
	return siblings
}

func (x *index) findOrAdd(t Topic) *audience {
	if a := x.find(t); a != nil {
		return a
	}
	a := &audience{topic: t, local: make(map[*Session]struct{}), remote: make(map[*link]int)}
	x.byName[t.Kind][t.Name] = a
	if t.Kind != Pattern {
		return a
	}
	if siblings := x.siblings(t); siblings != nil {
		siblings[t.Name] = a
	} else {
		x.byPrefix, _, _ = x.byPrefix.Insert(t.prefix(), audiences{t.Name: a})
	}
	return a
}

func (x *index) removeIfEmpty(a *audience) {
	if len(a.local)+len(a.remote) > 0 {
		return
	}
	t := a.topic
	delete(x.byName[t.Kind], t.Name)
	if t.Kind != Pattern {
		return
	}
	if siblings := x.siblings(t); len(siblings) > 1 {
		delete(siblings, t.Name)
	} else {
		x.byPrefix, _, _ = x.byPrefix.Delete(t.prefix())
	}
}

// matching yields the audience of a channel, and then those of the patterns that match it.
func (x *index) matching(channel Topic) iter.Seq[*audience] {
	return func(yield func(*audience) bool) {
		if a := x.find(channel); a != nil && !yield(a) || channel.Kind != Channel || x.byPrefix.Len() == 0 {
			return
		}
		x.byPrefix.Root().WalkPath([]byte(channel.Name), func(_ []byte, siblings any) (stop bool) {
			for name, a := range siblings.(audiences) {
				if glob.Pattern(name).Matches(channel.Name) && !yield(a) {
					return true
				}
			}
			return false
		})
	}
}

func (x *index) all(yield func(*audience) bool) {
	for _, ofKind := range x.byName {
		for _, a := range ofKind {
			if !yield(a) {
				return
			}
		}
	}
}
