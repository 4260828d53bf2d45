package admission

// SplitJoined appends the values that Envoy has joined with commas. Envoy puts no space after the
// comma, whereas a single value usually has one. Without splitting, a client that repeats a header
// would be one caller to the policy and another to the API, which reads only one of the values.
func SplitJoined(values []string, joined string) []string {
	from := 0
	for i := range len(joined) {
		if joined[i] == ',' && (i+1 == len(joined) || joined[i+1] != ' ') {
			values, from = append(values, joined[from:i]), i+1
		}
	}
	return append(values, joined[from:])
}
