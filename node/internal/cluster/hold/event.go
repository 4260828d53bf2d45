package hold

// An Event tells the machine that something happened.
type Event interface{ event() }

// Tick comes every Timers.Tick. If the last tick is older than Timers.MaxTickAge, the node was paused.
type Tick struct {
	Idle bool // for some seconds nobody has asked this node for anything
}

// RunTimers lets the machine do what became due since the last event. Node sends it while
// Machine.HasTimers is true.
type RunTimers struct{}

// ViewChanged says which members are there, and where the ring places the partitions now.
type ViewChanged struct {
	// Home returns the home of a partition.
	Home func(partition int) string
	// Successors returns the members that should have copies of a partition while its home holds
	// it. "" means nobody.
	Successors func(partition int) [2]string
	// Zone is the zone of this node.
	Zone string
	// Members are the members that gossip lists as alive, without this node, sorted by name.
	Members []Peer
	// Left has the start IDs of members that said goodbye, by name.
	Left map[string]uint64
	// MayHold says that this node may hold partitions: it has started and is not closed. It stays
	// true while the node leaves.
	MayHold bool
	// Alone says that this node could call none of its seeds and began alone: see epoch.go.
	Alone bool
}

// A Peer is another member, as gossip describes it.
type Peer struct {
	Name    string
	StartID uint64
	Leaving bool // it is in no ring any more
	Serving bool // it has started, and may hold partitions
	// Unlisted: this run is known only from its messages, because gossip does not list it yet. The two
	// nodes exchange pings instead of Alive and Confirm, and announce all holds once a second.
	Unlisted bool
	Zone     string
}

// Received is a message from another member. The machine drops messages from an earlier start of
// that member. It does not keep the Received after Step, so node may use its memory again.
type Received struct {
	From    string
	StartID uint64 // of the sender
	Message Message
	// EntriesFit says that node can store the lines that came with the message. For a Copies, each
	// Copy.NoRoom says it.
	EntriesFit bool
}

// Unreachable says that nobody listens at the member's address. This start of the member will not
// answer what it was sent.
type Unreachable struct {
	Name    string
	StartID uint64
}

// CheckFailed says that this node could not get a check to the holder. Node sends it again until
// somebody decides the check.
type CheckFailed struct {
	Partition int
	// of the holder that was asked, directly or through another member; 0: there was nobody to ask
	Epoch uint64
}

// RelayFound says that another member reaches a holder, and this node does not.
type RelayFound struct{ Holder, Through string }

// ReplicationDue comes every Timers.BackupEvery. The machine then sends changes to the replicas.
type ReplicationDue struct {
	// Seq returns the partition's count of changes.
	Seq func(partition int) uint64
}

// Restored says that a snapshot on disk had lines of this partition, in this version. They are in
// the table now.
type Restored struct {
	Partition int
	Version   Version
}

// HashKeyChanged says that the lines of this node are of no use, because it has taken over another hash key.
type HashKeyChanged struct{}

// Leave tells the machine to hand over everything that this node holds.
type Leave struct{}

// Quit says that this node says goodbye now. Others may claim at once what it still holds. So this
// node stops deciding, asking and answering. Checks go to the member that will claim the partition.
type Quit struct{}

// Forget says that an operator gave the member up. It will not answer any more, and others may
// claim what it held.
type Forget struct{ Name string }

func (Tick) event()           {}
func (RunTimers) event()      {}
func (ViewChanged) event()    {}
func (*Received) event()      {}
func (Unreachable) event()    {}
func (CheckFailed) event()    {}
func (RelayFound) event()     {}
func (ReplicationDue) event() {}
func (Restored) event()       {}
func (HashKeyChanged) event() {}
func (Leave) event()          {}
func (Quit) event()           {}
func (Forget) event()         {}
