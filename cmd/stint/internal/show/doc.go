// Package show formats the output of commands: tables for terminals and CSV, times, and escaped
// untrusted text.
package show
