// Package admission is what all doors have in common. A door is its protocol, and nothing else: it
// reads what is asked, and writes the answer.
//
//	policies → plans → Round → Checker → decisions → Answer
//
//	gate.go   finds the policy of a call, and says what answers if it cannot be applied
//	round.go  has the checks of a call decided, all or nothing, and gives hits back
//	call.go   a request to an API that may pass or not: for the doors that stand before one
//	head.go   denies a request before its large body is read
//	delay.go  lets a request wait under `delay`: line.go has the queues, and forecast.go says how long it would wait
//	count.go  counts the answers
//
// A door that only knows keys and limits, such as that for Redis clients, adds its checks to a
// Round. One that describes a request to an API calls Gate.Answer. The gate knows no protocol.
package admission
