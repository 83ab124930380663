package engine

import "sync"

// A monitor is a mutex, and a way to wait until what it guards has changed. Its methods are called with mu held.
type monitor struct {
	mu      sync.Mutex
	changed chan struct{} // nil: nobody waits
}

// changes returns what is closed when something happens next.
func (m *monitor) changes() <-chan struct{} {
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// notify wakes all that wait.
func (m *monitor) notify() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// An outcome is what has come of a question to several nodes.
type outcome int8

const (
	open    outcome = iota // the time was up, or the caller left
	reached                // enough nodes have done what they were asked
	missed                 // too many have failed to
)

// await waits until need of so many nodes have done what they were asked, as says tells of each, or cannot any more, or until one of
// the channels is closed. It gives up mu meanwhile.
func (m *monitor) await(need, nodes int, late, leave <-chan struct{}, says func(i int) (done, failed bool)) outcome {
	for over := false; ; {
		done, failed := 0, 0
		for i := range nodes {
			if has, fails := says(i); has {
				done++
			} else if fails {
				failed++
			}
		}
		switch {
		case done >= need:
			return reached
		case failed > nodes-need:
			return missed
		case over:
			return open
		}
		changed := m.changes()
		m.mu.Unlock()
		select {
		case <-changed:
		case <-late:
			over = true
		case <-leave:
			over = true
		}
		m.mu.Lock()
	}
}
