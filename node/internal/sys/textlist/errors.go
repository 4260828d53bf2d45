package textlist

import "strings"

// FirstError returns the text of the first of joined errors. The others follow from it.
func FirstError(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}
