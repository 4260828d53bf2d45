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
	// Open returns a reader at the start of the log. It is called once.
	Open func() (io.ReadCloser, error)
}

// A Merged reads several logs as one, in chronological order, whatever the order of their lines. Requests of the
// same time keep the order of the logs and their lines.
//
// If local times repeat an hour at the end of daylight saving time, the times from there on are an hour ahead of the log's.
//
// It reads all logs before it returns a request. Large ones are sorted in temporary files.
type Merged struct {
	form    Form
	waiting []Log

	// file and reader are nil between two logs.
	file   io.Closer
	reader *Reader
	clock  clock // of reader

	sorter   sorter
	isSorted bool
	// parsers parse the sorted lines again. There is one for each #Fields: directive, and one for "".
	parsers  []*parser
	parserOf map[string]int
	entry    Entry

	// repeated has the starts of the hours whose second pass Next has reached.
	repeated []time.Time
	steps    int
	stepped  time.Duration
}

// Merge returns a reader over all logs.
func Merge(form Form, logs []Log) (*Merged, error) {
	p, err := newParser(form)
	if err != nil {
		return nil, err
	}
	return &Merged{
		form: form, waiting: logs, parsers: []*parser{p}, parserOf: map[string]int{"": 0},
		sorter: sorter{maxBytes: maxBatchBytes, maxFiles: maxSortedFiles},
	}, nil
}

// Next returns the next request across all logs. It returns the same errors as [Reader.Next], and those for
// single lines come first.
func (m *Merged) Next() (*Entry, error) {
	if !m.isSorted {
		if err := m.readLogs(); err != nil {
			return nil, err
		}
		if err := m.sorter.finish(); err != nil {
			return nil, err
		}
		m.isSorted = true
	}
	line, err := m.sorter.next()
	if err != nil {
		return nil, err
	}
	if err := m.parsers[line.parser].read(line.text, &m.entry); err != nil {
		return nil, fmt.Errorf("parse a sorted line: %w", err)
	}
	hour := m.entry.Time.Truncate(time.Hour)
	if line.position.isInSecondPass() && !slices.ContainsFunc(m.repeated, hour.Equal) {
		m.repeated = append(m.repeated, hour)
	}
	m.entry.Time = m.entry.Time.Add(time.Duration(len(m.repeated)) * time.Hour)
	return &m.entry, nil
}

// readLogs passes the lines to the sorter. After an error for one line, it can be called again.
func (m *Merged) readLogs() error {
	for m.reader != nil || len(m.waiting) > 0 {
		if m.reader == nil {
			if err := m.openNext(); err != nil {
				return err
			}
		}
		e, err := m.reader.Next()
		switch {
		case errors.Is(err, io.EOF):
			err = m.closeLog()
		case err == nil:
			err = m.sorter.add(timedLine{m.clock.positionOf(e), m.parserFor(m.reader.directive), m.reader.lastLine})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Merged) parserFor(directive string) int {
	i, ok := m.parserOf[directive]
	if !ok {
		p, _ := newParser(m.form) // Merge has checked the form
		p.comment(directive)
		i = len(m.parsers)
		m.parsers, m.parserOf[directive] = append(m.parsers, p), i
	}
	return i
}

func (m *Merged) openNext() error {
	log := m.waiting[0]
	m.waiting = m.waiting[1:]
	file, err := log.Open()
	if err != nil {
		return err
	}
	m.reader, err = Open(log.Name, file, m.form)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	m.file, m.clock = file, newClock()
	return nil
}

func (m *Merged) closeLog() error {
	if m.reader == nil {
		return nil
	}
	m.steps += m.clock.steps
	m.stepped += m.clock.stepped
	name, err := m.reader.name, m.file.Close()
	m.reader, m.file = nil, nil
	if err != nil {
		return fmt.Errorf("close %s: %w", name, err)
	}
	return nil
}

// SetBack returns how many times the logs' timestamps went back further than slow requests explain, and by how much in total.
func (m *Merged) SetBack() (times int, by time.Duration) { return m.steps, m.stepped }

// RepeatedHours returns the starts of the hours that the end of daylight saving time has repeated, as the logs write them.
func (m *Merged) RepeatedHours() []time.Time { return m.repeated }

// Close closes the open log and the temporary files.
func (m *Merged) Close() error { return errors.Join(m.closeLog(), m.sorter.close()) }
