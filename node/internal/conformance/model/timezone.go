package model

import (
	"sync"
	"time"
	_ "time/tzdata" // the tests must not depend on the host's files
)

var locations sync.Map // by name

// Location returns a time zone by its name. The empty name is UTC.
func Location(name string) *time.Location {
	if known, ok := locations.Load(name); ok {
		return known.(*time.Location)
	}
	location, err := time.LoadLocation(name)
	if err != nil {
		panic(err) // the names are constants of the generator
	}
	locations.Store(name, location)
	return location
}
