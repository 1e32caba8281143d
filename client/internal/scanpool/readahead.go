package scanpool

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file reads ahead of a slow loop, so that the loop does not lose its snapshot (RG5).
//
// Granting many pages at once would not do. A page can have any size, and a node that waits for gRPC's
// flow control gives up on a loop that consumes less than a quarter of the window in 30 s.

const (
	// bytesAhead covers what gRPC's buffers hold of a scan that is not paced: the window and one page.
	bytesAhead = 5 << 20
	// maxFarAhead bounds the memory of a connection. Further streams stay one page ahead.
	maxFarAhead = 64
	// remindAfter is below the 30 s of silence after which a node ends a scan. The only message that a
	// node accepts as a reminder is the grant of another page.
	remindAfter = 20 * time.Second
	// maxReminders last for the five minutes after which a node ends any scan.
	maxReminders = 15
)

// readAhead runs on the timer's goroutine until the stream fails or End is called. It receives each page
// as soon as the node sends it.
func (p *Pacer) readAhead() {
	defer close(p.stopped)
	p.turn <- struct{}{}
	pages := uint32(1)
	select {
	case p.stream.farAhead <- struct{}{}:
		p.far, pages = true, pagesAhead
		p.backlog.limit = bytesAhead
	default:
	}
	close(p.ahead)
	for reminders := 0; ; p.pending-- {
		if p.pending == 0 {
			var remind <-chan time.Time
			if reminders < maxReminders {
				remind = time.After(remindAfter)
			}
			if !p.awaitRoom(remind) {
				return
			}
		}
		if !p.backlog.full() {
			p.grant(pages)
		} else if p.pending == 0 {
			reminders++
			p.grant(1)
		}
		var page emptypb.Empty // keeps the fields encoded, in which form small items take far less memory
		if err := p.stream.RecvMsg(&page); err != nil {
			p.backlog.fail(err)
			return
		}
		p.backlog.add(page.ProtoReflect().GetUnknown())
	}
}

// awaitRoom waits until the backlog has room or a reminder is due. It returns false after End.
func (p *Pacer) awaitRoom(remind <-chan time.Time) bool {
	for p.backlog.full() {
		select {
		case <-p.backlog.taken:
		case <-remind:
			return true
		case <-p.stop:
			return false
		}
	}
	return true
}

// backlog passes encoded pages from the goroutine that reads ahead to the loop.
type backlog struct {
	added, taken chan struct{}
	limit        int // in bytes; only the goroutine uses it

	mu    sync.Mutex
	pages [][]byte
	bytes int
	err   error // follows the last page
}

func newBacklog() backlog {
	return backlog{limit: 1, added: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
}

func (b *backlog) full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes >= b.limit
}

func (b *backlog) add(page []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pages = append(b.pages, page)
	b.bytes += len(page)
	wake.Up(b.added)
}

func (b *backlog) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	wake.Up(b.added)
}

// take waits for the next page. If the stream is canceled meanwhile, its error ends the wait.
func (b *backlog) take(scan context.Context, page *kvv1.NodeScanPage) error {
	for scan.Err() == nil {
		encoded, found, err := b.pop()
		if found {
			return proto.Unmarshal(encoded, page)
		}
		if err != nil {
			return err
		}
		<-b.added
	}
	return status.FromContextError(scan.Err()).Err()
}

func (b *backlog) pop() (page []byte, found bool, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.pages) == 0 {
		return nil, false, b.err
	}
	page = b.pages[0]
	b.pages[0] = nil
	b.pages = b.pages[1:]
	b.bytes -= len(page)
	wake.Up(b.taken)
	return page, true, nil
}
