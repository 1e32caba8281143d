package backup

import (
	"context"
	"fmt"
	"strings"
)

// A receipt is an empty object whose name says which records an encrypted pack has, while no manifest does:
// WHOSE-OF-SHA256-BYTES, where the first is a sum of cluster and key. By it a backup that was cut short goes on.
// Receipts lie among the packs, and no backup names them: Prune removes those that are left.

// receiptsOf is how the names of receipts begin.
func receiptsOf(cluster, toKey string) string {
	return packPrefix + sum([]byte(cluster + " " + toKey))[:2*sumInName] + "-"
}

func (c *creation) receipt(p *Pack) string {
	return fmt.Sprintf("%s%s-%s-%d", c.receipts, p.Of, p.SHA256, p.Bytes)
}

// readReceipts finds the packs that they name, and that can be used.
func (c *creation) readReceipts() {
	for _, o := range c.stored {
		rest, ours := strings.CutPrefix(o.Name, c.receipts)
		parts := strings.Split(rest, "-")
		if !ours || len(parts) != 3 {
			continue
		}
		if p := (Pack{Of: parts[0], SHA256: parts[1], Bytes: c.there[packPrefix+parts[1]]}); c.receipt(&p) == o.Name {
			c.same[p.Of] = p
		}
	}
}

// dropReceipts removes them once there is a manifest. That one is good whatever fails here.
func (c *creation) dropReceipts(ctx context.Context) {
	objects, _ := c.to.List(ctx, packPrefix)
	for _, o := range objects {
		if strings.HasPrefix(o.Name, c.receipts) && c.to.Delete(ctx, o.Name) != nil {
			return
		}
	}
}
