package wire

// PlainKeysHeader has a digit for each check: '1' if the client withholds its plain key. A node that needs that key spends
// nothing and responds with "send_plain_key", and the client repeats the check with it. Nodes of release 0.12.0 ignore
// a header, whereas they would refuse a field.
const PlainKeysHeader = "Stint-Plain-Keys"
