package pushes

import "sync"

// A content is the text of a stored file. It is decompressed when it is read, and stays so only while a head has it.
type content struct {
	load func() ([]byte, error)

	mu       sync.Mutex // protects the following fields; it is not held during load
	isActive bool
	text     []byte
}

func (c *content) read() ([]byte, error) {
	c.mu.Lock()
	text := c.text
	c.mu.Unlock()
	if text != nil {
		return text, nil
	}
	text, err := c.load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isActive && err == nil {
		c.text = text
	}
	return text, err
}

func (c *content) setActive(isActive bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isActive = isActive
	if !isActive {
		c.text = nil
	}
}
