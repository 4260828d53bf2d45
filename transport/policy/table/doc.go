// Package table has a policy's lookup tables, in which an operator lists callers.
//
//	tables: { customers: customers.csv }
//	attributes: { plan: { table: customers, by: api_key, column: plan } }
//
// A [Table] says what the policy reads, and a [Version] has the rows at one time. A file is read once, with its
// policy. A table from a URL gets new versions while the policy stays the same.
//
// The package neither parses policies nor evaluates attributes. Package callers does both. It describes each
// attribute that reads a table in a [Source], and for a request it passes a [Key] to a [Finder].
//
// # Where things are
//
//	bytes → tablefile → rows → read*.go → Version → find.go → the value for a request
//
// A new format of tables goes into tablefile, which turns every format into a header and rows. Nothing else has
// to change for it. A new shape, such as a map or a list, also needs a case in read_columns.go.
//
//	tablefile   formats and encodings: CSV, JSON, YAML, lists, and the notations of numbers and dates
//	tablesync   fetches tables from URLs, stores them, and shares them between nodes
//
// The files of this package:
//
//	table.go          a table and where it comes from
//	source.go         what the policy says about the attributes that read it
//	builder.go        reading a table with its policy
//	reuse.go          taking over the version of an unchanged file in a reload
//	on_demand.go      reading only the rows of one request, for commands
//	fetched.go        reading a later version from a URL
//	read*.go          from rows to a version: columns, keys, networks, and values by their type
//	billing_day.go    the days that renews_on takes
//	check_*.go        warnings about damaged keys, misspelled values, and lookups that cannot succeed
//	problems.go       how those are reported
//	review.go         the warnings about a version from a URL, under the latest rules
//	version.go        a version, and index.go its columns
//	find.go           the row of a request
//	find_reverse.go   the rows of a caller whom an operator has named
//	hash_cells.go     hashes of secrets as databases write them
//	hash_file.go      replacing the secrets in a file, before it is stored or sent
//	digest.go         the table's part of a policy's digest
//	compare.go        the rows in which two files differ
package table
