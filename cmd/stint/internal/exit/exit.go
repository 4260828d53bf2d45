// Package exit has the exit codes of stint, and the errors that carry one.
package exit

import "errors"

// A Code is the exit status of the process.
type Code int

// A denied check is not an error, but scripts want to know.
const (
	OK          Code = 0
	Denied      Code = 1 // the check was denied
	Failed      Code = 1 // a policy has errors, or the node did not start, or is not ready
	Use         Code = 2 // wrong use
	Unavailable Code = 3 // the node could not be asked
)

// With returns an error that ends the process with this code. With nil it is silent: the command
// has said already what there is to say.
func (c Code) With(err error) error { return &Error{c, err} }

// Of returns how an error ends the process. One without a code of its own is wrong use.
func Of(err error) *Error {
	if err == nil {
		return &Error{Code: OK}
	}
	e := &Error{Use, err}
	errors.As(err, &e)
	return e
}

// An Error is an error with an exit code.
type Error struct {
	Code Code
	Err  error // nil: there is nothing to print
}

func (e *Error) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }
