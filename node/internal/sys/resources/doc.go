// Package resources shares out what the process may use: memory and open files.
//
// It does so in this order: the program itself, the ports, and the table of lines, which gets the
// rest. So no port can take what another one needs, however many strangers hold it. A [Watch]
// follows the limit of the process while it runs. The garbage collector is told how much may gather
// (collector.go).
package resources
