package transfer

import (
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/exportline"
)

// exportLines turns the items of a scan with elements into lines.
type exportLines struct {
	db       database.Number                 // that the scan selects
	left     func(client.Item) time.Duration // the TTL of an item that expires
	progress func(int)
	// torn is told about a collection whose last page did not come. Its result ends the export.
	torn func(error) error

	open   string // the stored key of the collection whose next page is due, if any
	offset int    // of that page
}

// write writes a line for each item.
func (x *exportLines) write(out io.Writer, found iter.Seq2[client.Item, error]) (records int, size int64, err error) {
	var line []byte
	for item, err := range found {
		if err == nil {
			line, err = x.appendLine(line[:0], item)
		}
		if err == nil {
			_, err = out.Write(line)
		}
		if err != nil {
			return records, size, err
		}
		records, size = records+1, size+int64(len(line))
		x.progress(len(line))
	}
	return records, size, x.turnTo("")
}

func (x *exportLines) appendLine(line []byte, item client.Item) ([]byte, error) {
	key := x.db.Prefix([]byte(item.Key)) + item.Key
	if err := x.turnTo(key); err != nil {
		return nil, err
	}
	expiry := exportline.Expiry{At: item.Expires}
	if !item.Expires.IsZero() {
		expiry.Left = x.left(item)
	}
	if item.Collection == nil {
		return exportline.AppendString(line, key, item.Value, expiry), nil
	}
	page, err := collection.DecodePatch(item.Value)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", item.Key, err)
	}
	if page.Replace {
		x.offset = 0
	}
	line = exportline.AppendPage(line, key, &page, x.offset, expiry)
	if x.offset += len(page.Elements); page.Incomplete {
		x.open = key
	}
	return line, nil
}

// turnTo checks that no other key is still open (BK3).
func (x *exportLines) turnTo(key string) error {
	open := x.open
	if x.open = ""; open == "" || open == key {
		return nil
	}
	return x.torn(fmt.Errorf("only a part of the collection %s could be read", output.DescribeKey(open)))
}
