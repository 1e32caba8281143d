package admin

import "sync"

// Pool keeps connections open for a command that calls the same nodes many times, without probes.
// It is safe for concurrent use.
type Pool struct {
	Cluster *Cluster

	mu    sync.Mutex
	conns map[string]Conn // by address
}

// Get returns the connection to an address.
func (p *Pool) Get(address string) (Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn, known := p.conns[address]; known {
		return conn, nil
	}
	conn, err := p.Cluster.open(address)
	if err != nil {
		return Conn{}, err
	}
	if p.conns == nil {
		p.conns = make(map[string]Conn)
	}
	p.conns[address] = conn
	return conn, nil
}

// Close closes all connections. The pool can be used again.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		conn.close()
	}
	p.conns = nil
}
