// Package cli holds what all stint commands share. It sets flags from the environment and the
// configuration file, reports typos, and reads the files that flags name.
package cli
