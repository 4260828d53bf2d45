package accesslog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// A Log is one input to [Merge].
type Log struct {
	Name string
	// Open returns a reader at the start of the log. It is called twice unless Once is set.
	Open func() (io.ReadCloser, error)
	Once bool
}

// A Merged reads several logs as one, in chronological order. Rotated logs are read in sequence,
// and logs from different servers are interleaved.
type Merged struct {
	form    Form
	waiting []*source // by the time of their first request
	open    []*source
	last    *source // the source of the last entry returned
	steps   int
	stepped time.Duration
}

type source struct {
	Log
	firstTime time.Time // the time of its first request, or zero
	file      io.Closer
	reader    *Reader
	next      *Entry // nil if not read yet
}

// Merge orders logs by their first request and returns a reader over all of them.
func Merge(form Form, logs []Log) (*Merged, error) {
	m := &Merged{form: form}
	for _, l := range logs {
		s := &source{Log: l}
		if err := s.start(form); err != nil {
			return nil, errors.Join(err, m.Close())
		}
		if !l.Once {
			for range 1000 { // a log without a request in this many lines sorts first
				e, err := s.reader.Next()
				if err == nil {
					s.firstTime = e.Time
				}
				if u := (*Unread)(nil); !errors.As(err, &u) {
					break
				}
			}
			if err := s.stop(); err != nil {
				return nil, errors.Join(err, m.Close())
			}
		}
		m.waiting = append(m.waiting, s)
	}
	slices.SortStableFunc(m.waiting, func(a, b *source) int { return a.firstTime.Compare(b.firstTime) })
	return m, nil
}

func (s *source) start(form Form) error {
	if s.reader != nil {
		return nil
	}
	file, err := s.Open()
	if err != nil {
		return err
	}
	s.file = file
	s.reader, err = Open(s.Name, file, form)
	if err != nil {
		return errors.Join(err, s.stop())
	}
	return nil
}

func (s *source) stop() error {
	s.reader = nil
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	s.file = nil
	if err != nil {
		return fmt.Errorf("close %s: %w", s.Name, err)
	}
	return nil
}

// Next returns the next request across all logs. It returns the same errors as [Reader.Next].
func (m *Merged) Next() (*Entry, error) {
	if m.last != nil {
		m.last.next, m.last = nil, nil
	}
	for {
		var earliest *source
		for i := 0; i < len(m.open); i++ {
			s := m.open[i]
			if s.next == nil {
				e, err := s.reader.Next()
				if errors.Is(err, io.EOF) {
					if err := m.finish(i); err != nil {
						return nil, err
					}
					i--
					continue
				}
				if err != nil {
					return nil, err
				}
				s.next = e
			}
			if earliest == nil || s.next.Time.Before(earliest.next.Time) {
				earliest = s
			}
		}
		if len(m.waiting) > 0 && (earliest == nil || !earliest.next.Time.Before(m.waiting[0].firstTime)) {
			s := m.waiting[0]
			m.waiting = m.waiting[1:]
			if err := s.start(m.form); err != nil {
				return nil, err
			}
			m.open = append(m.open, s)
			continue
		}
		if earliest == nil {
			return nil, io.EOF
		}
		m.last = earliest
		return earliest.next, nil
	}
}

// finish closes an open log that has reached its end.
func (m *Merged) finish(i int) error {
	s := m.open[i]
	n, by := s.reader.SetBack()
	m.steps, m.stepped = m.steps+n, m.stepped+by
	m.open = slices.Delete(m.open, i, i+1)
	return s.stop()
}

// SetBack returns how many times the clock jumped backward in the logs read to completion, and by
// how much in total.
func (m *Merged) SetBack() (times int, by time.Duration) { return m.steps, m.stepped }

// Close closes all logs.
func (m *Merged) Close() error {
	var errs []error
	for _, s := range slices.Concat(m.open, m.waiting) {
		errs = append(errs, s.stop())
	}
	return errors.Join(errs...)
}
