// Package gaps finds the requests that may have been served without being counted, and records them as gaps in the
// usage history.
package gaps
