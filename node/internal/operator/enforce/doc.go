// Package enforce applies overrides and blocks on the path of a check. Its [Checker] wraps the node,
// and is what every integration calls. It also reports each decision to the usage recorder, the
// webhook watcher and the denial log.
//
// While there are no overrides or blocks, it takes no lock for them and does not allocate.
package enforce
