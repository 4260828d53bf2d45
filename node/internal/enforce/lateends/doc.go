// Package lateends passes the ends of forwarded requests from a process that stops to its successor.
//
// A proxied response may take minutes, and its connection cannot move to another process. The node can: it saves its
// state, and leaves its name, its ports and its files to the successor. The old process then only relays bytes. Its
// [Outbox] writes the settlements, renewals and records of those requests to files under --data, and the successor's
// [Inbox] applies them.
//
// Files need no token and no port, and they wait if the successor is slow to start. Each is applied once, by the process
// that deletes it. Usage reports have a gap until the last one has arrived, and keep it if the old process is killed.
package lateends
