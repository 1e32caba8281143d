package scanpool

import (
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// grants counts the pages that a node was asked for.
type grants struct {
	kvv1.Ranges_ScanClient
	pages uint32
	last  time.Time
}

func (g *grants) Send(r *kvv1.NodeScanRequest) error {
	g.pages, g.last = g.pages+r.GetMorePages(), time.Now()
	return nil
}

func TestASlowPageDoesNotSilenceTheRestOfAScan(t *testing.T) {
	const nodeTimeout, pages = 30 * time.Second, 3 * slowPagesAhead
	synctest.Test(t, func(t *testing.T) {
		node := &grants{last: time.Now()}
		p := (&Stream{Ranges_ScanClient: node}).Pace(PageItems)
		defer p.End()
		time.Sleep(slowAfter + time.Second)
		for received := range uint32(pages) {
			p.Want()
			if ahead := node.pages - received; ahead == 0 || ahead > slowPagesAhead {
				t.Fatalf("%d pages are granted before page %d", ahead, received)
			}
			p.Received()
			time.Sleep(slowAfter / 3)
			if silence := time.Since(node.last); silence >= nodeTimeout {
				t.Fatalf("the node has heard nothing for %v after page %d", silence, received)
			}
		}
		if ahead := node.pages - pages; ahead > pagesAhead {
			t.Errorf("the scan still reads %d pages ahead", ahead)
		}
	})
}
