package admin

import (
	"fmt"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/values"
)

// A Lock is a [core.Locker], an owned lock or a semaphore. An owned lock is the same lock as the mutex with its name.
type Lock interface {
	Name() string
}

func resourceOf(lock Lock) (*engine.Resource, error) {
	if values.IsNil(lock) {
		return engine.Resolve(nil) // which has the error for that
	}

	var resource *engine.Resource
	var err error
	switch lock := lock.(type) {
	case core.Locker:
		resource, err = engine.Resolve(lock)
	case interface{ Unwrap() core.Locker }: // an owned lock
		resource, err = engine.Resolve(lock.Unwrap())
	case interface{ Locker() core.Locker }: // a semaphore
		resource, err = engine.Resolve(lock.Locker())
	default: // such as a lease, which also has a name
		err = fmt.Errorf("redlatch: %w: %T is not a lock; pass the mutex, reader-writer lock, semaphore or owned lock "+
			"itself, such as provider.Mutex(name)", core.ErrInvalid, lock)
	}

	if err == nil && resource == nil {
		err = fmt.Errorf("redlatch: %w: %T hides its lock; give it the method Unwrap() redlatch.Locker",
			core.ErrInvalid, lock)
	}
	return resource, err
}
