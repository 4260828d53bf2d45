//go:build !race

package node

// quickClasses are the classes that TestSim runs without the tag long: one of each kind of fault.
const quickClasses = "leave,stop,crash,pause,link,split,hotjoin,hotrestart"
