package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// maxFile is the size at which the file is rotated to FILE.1, which replaces an older one.
const maxFile = 8 << 20

// Undelivered is a dead-letter file with one message per line. It is safe for concurrent use.
type Undelivered struct {
	path string
	max  int64
	mu   sync.Mutex // protects the file
}

// NewUndelivered returns the file of a node.
func NewUndelivered(dir, node string) *Undelivered {
	return &Undelivered{path: datafile.Undelivered.Path(dir, node), max: maxFile}
}

// Path returns where the file is.
func (u *Undelivered) Path() string { return u.path }

// Add appends a message with the host of its webhook, and why it could not be delivered.
func (u *Undelivered) Add(now time.Time, host, why string, m Message) (err error) {
	line, err := json.Marshal(struct {
		Time    time.Time       `json:"time"`
		Webhook string          `json:"webhook"`
		Why     string          `json:"why"`
		ID      string          `json:"webhook_id"`
		Body    json.RawMessage `json:"body"`
	}{now.UTC(), host, why, m.ID, m.Body})
	if err != nil {
		return fmt.Errorf("write %s: %w", u.path, err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if info, err := os.Stat(u.path); err == nil && info.Size()+int64(len(line)) >= u.max {
		if err := os.Rename(u.path, u.path+".1"); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(u.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}
