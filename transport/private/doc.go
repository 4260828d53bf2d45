// Package private holds the packages that transport shares with node and cmd. Do not import them
// from another module: they may change in any commit.
//
// They are not under internal, because Go would then let only transport import them.
package private
