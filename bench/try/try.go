// Package try lets the steps of a command, or of a story, fail as those of a test do: the first one
// that fails ends it. What has to be done all the same is deferred. So such a function reads as a
// list of its steps.
//
// It is for programs that run once. A library returns its errors: a function whose steps fail so
// begins with defer [Return].
package try

import "errors"

type failed struct{ error }

// To goes on if a step has not failed.
func To(err error) {
	if err != nil {
		panic(failed{err})
	}
}

// Get returns what a step has found.
func Get[T any](found T, err error) T {
	To(err)
	return found
}

// Return is for defer: the function returns the error of the step that has ended it.
func Return(err *error) {
	switch r := recover().(type) {
	case nil:
	case failed:
		*err = r.error
	default:
		panic(r)
	}
}

// Catch calls f, and returns the error of the step that has ended it.
func Catch(f func()) (err error) {
	defer Return(&err)
	f()
	return nil
}

// Finally is for defer: it does what has to be done whether a step has failed or not. Its error
// does not hide that of the step.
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
