package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// A receipt is an empty object whose name says which records an encrypted pack has, while no manifest does:
// WHOSE-OF-SHA256-BYTES, where the first is a sum of cluster and key. By it a backup that was cut short goes on.
// Receipts lie among the packs, and no backup names them: Prune removes those that are left.

// ReceiptsOf is how the names of receipts begin.
func ReceiptsOf(cluster, toKey string) string {
	return locations.PackPrefix + Checksum([]byte(cluster + " " + toKey))[:2*SumInName] + "-"
}

func ReceiptName(prefix string, p *Pack) string {
	return fmt.Sprintf("%s%s-%s-%d", prefix, p.Of, p.SHA256, p.Bytes)
}

// packsWithReceipts returns the packs that the receipts among some objects name, for any cluster and key.
func packsWithReceipts(objects map[string]locations.Object) map[string]bool {
	packs := make(map[string]bool)
	for name := range objects {
		if parts := strings.Split(name, "-"); len(parts) == 4 {
			packs[locations.PackPrefix+parts[2]] = true
		}
	}
	return packs
}

// ListReceipts returns the names of those that begin with a prefix.
func ListReceipts(ctx context.Context, in locations.Storage, prefix string) (names []string, _ error) {
	objects, err := ListOwn(ctx, in, locations.PackPrefix)
	for _, o := range objects {
		if strings.HasPrefix(o.Name, prefix) {
			names = append(names, o.Name)
		}
	}
	return names, err
}

// DropReceipt accepts a missing one, which an earlier attempt may have deleted.
func DropReceipt(ctx context.Context, in locations.Storage, name string) error {
	if err := in.Delete(ctx, name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
