// Package cli has what all commands of stint share: it gives flags their values from the
// environment and the settings file, says what is mistyped, and reads the files that flags name.
package cli
