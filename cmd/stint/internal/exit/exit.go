// Package exit defines stint's exit codes, and errors that carry one.
package exit

import "errors"

// A Code is the exit status of the process.
type Code int

// A denied check is not an error, but has a nonzero code so that scripts can test for it.
const (
	OK          Code = 0
	Denied      Code = 1 // the check was denied
	Failed      Code = 1 // a policy has errors, or the node did not start, or is not ready
	Usage       Code = 2 // usage error, or the token has the wrong role
	Unavailable Code = 3 // the node is unreachable or refused the request
)

// With returns an error that exits the process with this code. If err is nil, nothing is printed,
// because the command has already reported the problem.
func (c Code) With(err error) error { return &Error{c, err} }

// Of returns the exit code and message for an error. An error without a code is a usage error.
func Of(err error) *Error {
	if err == nil {
		return &Error{Code: OK}
	}
	e := &Error{Usage, err}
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
