//go:build !linux

package offheap

// spaces is always empty here, so a row is copied each time it grows.
var spaces spaceList

type spaceList struct{}

func (spaceList) take(int) []byte { return nil }

func (spaceList) put([]byte) {}

func freeMemory([]byte) {}
