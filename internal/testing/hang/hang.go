// Package hang has a place where tests let a disk hang.
package hang

import "sync"

// Point is where everybody passes until Begin, and waits from then on until End.
type Point struct {
	mu   sync.Mutex
	gate chan struct{} // nil while nothing hangs
}

// Begin lets nobody pass any more.
func (p *Point) Begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gate == nil {
		p.gate = make(chan struct{})
	}
}

// End lets everybody go on.
func (p *Point) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gate != nil {
		close(p.gate)
		p.gate = nil
	}
}

// Pass waits while the disk hangs.
func (p *Point) Pass() {
	p.mu.Lock()
	gate := p.gate
	p.mu.Unlock()
	if gate != nil {
		<-gate
	}
}
