package keys

import (
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has what scans and watches print in place of the value of a collection.

func collectionMembers(c *client.Collection) output.Object {
	return output.Object{{"collection", c.Type}, {"elements", c.Elements}}
}

// collectionCells returns two cells. No string looks like them, because a tab in a value is quoted.
func collectionCells(c *client.Collection) string {
	return fmt.Sprintf("(%s)\telements: %d", c.Type, c.Elements)
}

// noValueToPrint is the error of a format in which any text could be a value.
func noValueToPrint(item client.Item) error {
	return kverr.New(kverr.WrongType, "the key %.64q holds a Redis %s, which this format cannot tell from a string; use -o ndjson or --keys-only",
		item.Key, item.Collection.Type)
}
