package gate

// HasGivenUp reports whether the client of a connection of package httpserver has left after waiting for a response. Its
// request must then spend nothing. conn may be nil.
func HasGivenUp(conn any) bool {
	client, ok := conn.(interface{ HasGivenUp() bool })
	return ok && client.HasGivenUp()
}
