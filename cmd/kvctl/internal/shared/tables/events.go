package tables

import (
	"time"

	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// PrintEvents prints events in the chosen format.
func PrintEvents(out *output.Printer, list []events.Event) error {
	switch out.Format {
	case "json":
		return out.JSON(list)
	case "ndjson":
		for _, e := range list {
			if err := out.JSON(e); err != nil {
				return err
			}
		}
		return nil
	}
	for _, e := range list {
		if err := out.Println(e.Time.Local().Format(time.DateTime) + "  " + e.String()); err != nil {
			return err
		}
	}
	return nil
}
