// Package show writes what commands tell a person: tables for a terminal or a spreadsheet, times,
// and texts of strangers made harmless.
package show
