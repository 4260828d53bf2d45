package table

import "github.com/stint-limiter/stint/bucket/table/internal/counter"

// An entry is a counter, or an auxiliary entry (aux_entries.go). Package counter has its layout and its
// arithmetic.
type entry = counter.Entry
