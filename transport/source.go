package transport

// A Source is the admission that has made the checks of a [Request]. It makes one record for each API
// request, when its verdict and cost are final. A node or a client finds it in the Request, so that
// works through any Checker that passes the Request on.
//
// Unstable: exported for Stint's own packages. See package lifetime.
type Source interface {
	// Owns reports whether r has the checks as the source has sent them. If a Checker on the way has
	// changed keys or hits, the record would not describe them.
	Owns(r *Request) bool
	// IsOneRequest reports whether all its checks are those of one API request.
	IsOneRequest() bool
	// Entrust says that the checks were left unrecorded, and that keeper wants the record. It is a lifetime.Keeper.
	Entrust(keeper any)
}
