// Package try lets the steps of a command or a fault scenario fail as those of a test do: the first
// failure ends the function, and deferred cleanup still runs. So the function reads as a list of
// steps.
//
// It is meant for programs that run once. A library function that uses it defers [Return], to
// return an ordinary error.
package try

import "errors"

type failed struct{ error }

// To aborts the function if err is not nil.
func To(err error) {
	if err != nil {
		panic(failed{err})
	}
}

// Get returns a step's result, or aborts the function if err is not nil.
func Get[T any](found T, err error) T {
	To(err)
	return found
}

// Return, when deferred, stores the error of the failed step in *err.
func Return(err *error) {
	switch r := recover().(type) {
	case nil:
	case failed:
		*err = r.error
	default:
		panic(r)
	}
}

// Catch calls f, and returns the error of its failed step, if any.
func Catch(f func()) (err error) {
	defer Return(&err)
	f()
	return nil
}

// Finally, when deferred, runs a cleanup whether or not a step failed. Its error is joined with the
// step's.
func Finally(f func() error) {
	r := recover()
	err := f()
	if step, ok := r.(failed); ok {
		err = errors.Join(step.error, err)
	} else if r != nil {
		panic(r)
	}
	To(err)
}
