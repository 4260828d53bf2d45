// Package admission is the code that all integrations (doors) share. An integration only implements
// its protocol: it parses the request and encodes the response.
//
//	policies → plans → Round → Checker → decisions → Response
//
// An integration that only knows keys and limits, such as the Redis protocol, adds its checks to a
// [Round]. One that describes an API request fills in a [Call] and passes it to a [Gate].
//
//	gate.go       selects the policy, and applies the failure mode if the policy cannot be applied
//	call.go       one API request and its response
//	round.go      decides groups of checks all-or-nothing, and refunds hits after a denial
//	head.go       denies a request before its large body is read
//	delay.go      makes a request wait under a rule with `delay`
//	waitqueue.go  the queues of waiting requests
//	forecast.go   predicts how long a request would wait
//	blocks.go     reports when the caller of a running request is blocked
//	counters.go   counts responses for metrics
//	observe.go    summarizes a decision for histograms, traces and access logs
package admission
