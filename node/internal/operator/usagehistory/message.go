package usagehistory

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

const (
	// maxValues bounds the values in a question or an answer: a period has five of them.
	maxValues = 5*maxPeriods + 100
	// maxNested is how deep lists may lie in lists: a period is a map in a list in a map.
	maxNested = 5
)

var errManyValues = errors.New("too many values")

// read reads a question or an answer of another node. Package msgpack takes memory for each length
// that a message names, and follows lists in lists for as long as they go on. So the values are
// counted first.
func read(message []byte, into any) error {
	left := maxValues
	err := count(msgpack.NewDecoder(bytes.NewReader(message)), &left, maxNested)
	if err == nil {
		err = msgpack.Unmarshal(message, into)
	}
	if err != nil {
		return fmt.Errorf("read usage message: %w", err)
	}
	return nil
}

// count reads one value, with those in it.
func count(d *msgpack.Decoder, left *int, nested int) error {
	*left--
	if *left < 0 || nested == 0 {
		return errManyValues
	}
	code, err := d.PeekCode()
	if err != nil {
		return err
	}
	n := 0
	switch {
	case msgpcode.IsFixedMap(code) || code == msgpcode.Map16 || code == msgpcode.Map32:
		n, err = d.DecodeMapLen()
		n *= 2
	case msgpcode.IsFixedArray(code) || code == msgpcode.Array16 || code == msgpcode.Array32:
		n, err = d.DecodeArrayLen()
	default:
		return d.Skip()
	}
	for ; n > 0 && err == nil; n-- {
		err = count(d, left, nested-1)
	}
	return err
}
