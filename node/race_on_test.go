//go:build race

package node

// quickClasses are the classes that TestSim runs without the tag long. The race detector makes them
// many times slower. Together with the other tests, these cover nearly all the code that the
// remaining classes do.
const quickClasses = "restart,split,hotcrash"
