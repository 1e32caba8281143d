package keys

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// historyTime has a fixed width, and is precise enough to be passed to --since.
const historyTime = "2006-01-02T15:04:05.000000Z"

// dated writes one line of kvctl history.
func (c *changes) dated(e client.Event, version uint64) error {
	at := time.UnixMicro(int64(version)).UTC().Format(historyTime)
	var steps []string
	if e.Type == client.EventCollection {
		var err error
		steps, err = describePatch(c.Coding, e.Value)
		if err != nil {
			return fmt.Errorf("cannot read the change at %s; a newer kvctl may be needed: %w", at, err)
		}
	}
	if c.output == "json" || c.output == "ndjson" {
		o := append(output.Object{{"time", at}}, c.eventObject(e, version)...)
		if steps != nil {
			o = append(o, output.Member{"description", steps})
		}
		return c.object(o)
	}
	details := c.eventDetails(e)
	if steps != nil {
		details[0] += ": " + strings.Join(steps, ", ")
	}
	return c.line(append([]string{at, e.Type.String()}, details...)...)
}

// describePatch says in words what a change did to a collection.
func describePatch(c output.Coding, value []byte) (steps []string, _ error) {
	source, encoded := collection.CutRename(value)
	patch, err := collection.DecodePatch(encoded)
	if err != nil {
		return nil, err
	}
	if len(source) > 0 {
		steps = append(steps, "rename from "+quoted(c, database.Key(source)))
	} else if source != nil {
		steps = append(steps, "rename from a key that you may not read")
	}
	if patch.Replace {
		steps = append(steps, "create")
	}
	if patch.Type == collection.Namespace {
		return append(steps, "change keys or leases"), nil
	}
	for _, e := range patch.Elements {
		steps = append(steps, describeElement(c, patch.Type, e))
	}
	return steps, nil
}

func describeElement(c output.Coding, t collection.Type, e collection.Element) string {
	switch {
	case t.IsMetadata(e):
		return "update counters or consumer groups"
	case e.Range:
		return "remove a range"
	case e.Deleted && t == collection.List:
		return "remove an element"
	case e.Deleted && t == collection.Stream:
		return fmt.Sprint("remove ", collection.StreamIDOf(e.Name))
	case e.Deleted:
		return "remove " + quoted(c, e.Name)
	case t == collection.List:
		return "write " + quoted(c, e.Value)
	case t == collection.Set:
		return "add " + quoted(c, e.Name)
	case t == collection.Hash:
		return fmt.Sprintf("set %s to %s", quoted(c, e.Name), quoted(c, e.Value))
	case t == collection.SortedSet:
		return fmt.Sprintf("set %s to %v", quoted(c, e.Name), collection.ScoreOf(e.Value))
	}
	words := []string{"add", collection.StreamIDOf(e.Name).String()}
	for _, field := range collection.FieldsOf(e.Value) {
		words = append(words, quoted(c, field))
	}
	return strings.Join(words, " ")
}

func quoted(c output.Coding, raw []byte) string { return fmt.Sprintf("%q", c.Encode(string(raw))) }
