package native

// writeHolders appends the fields node and holders, which follow the decisions.
func (c *call) writeHolders(json bool) {
	w := writer{out: c.out, json: json, fields: 1}
	w.text("node", c.door.Node)
	w.begin("holders", '[', len(c.items))
	for i := range c.items {
		w.comma(i)
		writeText(&w, c.holderOf(&c.items[i]))
	}
	w.punctuation(']')
	c.out = w.out
}

// holderOf returns the node to which the client should send an item next time, or "" for any node.
func (c *call) holderOf(it *item) string {
	if it.n != 1 {
		return ""
	}
	return c.door.hints.After(&c.round.Checks[it.first], &c.round.Decisions[it.first], c.receivedAt)
}
