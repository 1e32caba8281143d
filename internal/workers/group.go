package workers

import "sync"

// maxIdle is how many goroutines a group keeps for later tasks.
const maxIdle = 64

// Group runs tasks concurrently. A task never waits for another, so the caller must bound their number.
// The zero value is ready for use, and safe for concurrent use.
type Group struct {
	running sync.WaitGroup

	mu     sync.Mutex
	idle   []chan func() // the last one is the least likely to have had its stack shrunk
	closed bool
}

// Go starts a task. It must not be called once Close has been.
func (g *Group) Go(task func()) {
	worker := g.takeIdle()
	if worker == nil {
		worker = g.start()
	}
	worker <- task
}

// Close waits for all tasks and goroutines. It may be called again.
func (g *Group) Close() {
	g.mu.Lock()
	for _, worker := range g.idle {
		close(worker)
	}
	g.idle, g.closed = nil, true
	g.mu.Unlock()
	g.running.Wait()
}

func (g *Group) start() chan func() {
	tasks := make(chan func(), 1)
	g.running.Go(func() {
		for task := range tasks {
			task()
			if !g.addIdle(tasks) {
				return
			}
		}
	})
	return tasks
}

func (g *Group) takeIdle() (worker chan func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if last := len(g.idle) - 1; last >= 0 {
		worker, g.idle = g.idle[last], g.idle[:last]
	}
	return worker
}

func (g *Group) addIdle(worker chan func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || len(g.idle) == maxIdle {
		return false
	}
	g.idle = append(g.idle, worker)
	return true
}
