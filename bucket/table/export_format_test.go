package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"testing"
)

func someExport(t testing.TB) *Export {
	s := newSource(3, GenerationName{Epoch: 1})
	s.spend(40)
	for i := range uint64(5) {
		s.p.SetGeneration(GenerationName{Epoch: i + 2, StartID: 1 << 60})
		s.spend(4)
	}
	return s.p.ExportAll(s.now, true)
}

func TestWireFormat(t *testing.T) {
	ls := someExport(t)
	if len(ls.Generations) < 2 || len(ls.Retired) == 0 {
		t.Fatal("the fixture needs several generations and a retired one")
	}
	ls.at = 0 // it is not sent
	for range 2 {
		b := AppendExport([]byte("before"), ls)
		got, rest, err := ReadExport(append(b[6:], "behind"...))
		if err != nil || string(rest) != "behind" || !reflect.DeepEqual(got, ls) {
			t.Fatalf("ReadExport() returned %v and the rest %q:\n%+v\nwant\n%+v", err, rest, got, ls)
		}
		ls = &Export{Seq: 1 << 63, Generations: []GenerationExport{{Records: []Record{}}}}
	}
}

// A count on the wire makes ReadExport allocate no more than the bytes that follow, and never more
// than a partition may have.
func TestReadExportRejects(t *testing.T) {
	good := AppendExport(nil, someExport(t))
	for n := range len(good) {
		if _, _, err := ReadExport(good[:n:n]); !errors.Is(err, ErrBadExport) {
			t.Fatalf("ReadExport() of the first %d of %d bytes = %v, want ErrBadExport", n, len(good), err)
		}
	}
	one := AppendExport(nil, &Export{Generations: []GenerationExport{{}}})
	count := len(one) - 8
	big := append(one[:len(one):len(one)], make([]byte, (MaxPartitionEntries+1)*recordSize)...)
	for _, c := range []struct {
		what string
		b    []byte
		at   int
		put  uint64
	}{
		{"more records than bytes", one, count, 1},
		{"so many records that their bytes overflow", one, count, 1 << 58},
		{"all records there are", one, count, 1<<64 - 1},
		{"more records than a partition may have", big, count, MaxPartitionEntries + 1},
		{"five histories", big, 8, 5},
		{"nine past histories", big, 8, 9 << 8},
		{"a flag that is not known", big, 8, 1 | 1<<17},
	} {
		b := bytes.Clone(c.b)
		binary.LittleEndian.PutUint64(b[c.at:], c.put)
		if allocs := testing.AllocsPerRun(1, func() {
			if _, _, err := ReadExport(b); !errors.Is(err, ErrBadExport) {
				t.Errorf("%s: ReadExport() = %v, want ErrBadExport", c.what, err)
			}
		}); allocs > 20 {
			t.Errorf("%s: %v allocations, want at most 20", c.what, allocs)
		}
	}
	binary.LittleEndian.PutUint64(big[count:], MaxPartitionEntries)
	if ls, rest, err := ReadExport(big); err != nil || len(rest) != recordSize || ls.Len() != MaxPartitionEntries {
		t.Errorf("ReadExport() of a full partition = %v with %d bytes left, want no error and one record left", err, len(rest))
	}
}

// What is read is written again as the same bytes. Whatever a partition does with it, its count of
// entries stays right.
func FuzzReadExport(f *testing.F) {
	f.Add(AppendExport(nil, someExport(f)))
	f.Add(AppendExport(nil, &Export{Seq: 9, Full: true}))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		ls, rest, err := ReadExport(b)
		if err != nil {
			return
		}
		if again := AppendExport(nil, ls); !bytes.Equal(again, b[:len(b)-len(rest)]) {
			t.Fatalf("%x is encoded again as %x, want the same bytes", b, again)
		}
		p := openPartition(50)
		for i := range 3 {
			pr, err := p.Prepare(noon, ls)
			if err != nil {
				continue
			}
			[]func(*Prepared){p.Merge, p.Apply, p.Replace}[i](pr)
			if n := p.table.Stats().Entries; n != int64(p.Len()) {
				t.Fatalf("%d entries are counted, %d exist", n, p.Len())
			}
			for h := range p.generations {
				if err := h.check(h.count); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
