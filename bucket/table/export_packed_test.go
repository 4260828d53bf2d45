package table

import (
	"errors"
	"reflect"
	"slices"
	"testing"
)

func TestPacked(t *testing.T) {
	whole := someExport(t)
	small := &Export{Seq: 9, Generations: []GenerationExport{{Records: []Record{whole.Generations[0].Records[0]}}}}
	var packed, arrived Packed
	for range 2 { // the second time in the same memory
		packed.Reset(whole.at)
		arrived.Reset(0)
		for _, ls := range []*Export{small, whole, small} {
			packed.Add(ls)
		}
		if got, want := packed.Len(), whole.Len()+2; got != want {
			t.Errorf("%d entries, want %d", got, want)
		}
		var got Export
		for k, want := range []*Export{small, whole, small} {
			if err := packed.ReadInto(&got, k); err != nil || got.Seq != want.Seq || got.at != whole.at || !reflect.DeepEqual(got.Generations, want.Generations) {
				t.Fatalf("partition %d: ReadInto() = %v\n%+v\nwant\n%+v", k, err, got, want)
			}
			arrived.AddBytes(packed.Bytes(k))
		}
		if err := arrived.ReadInto(&got, 1); err != nil || got.at != 0 || !reflect.DeepEqual(got.Generations, whole.Generations) {
			t.Fatalf("ReadInto() of received bytes = %v, %+v; want the exported generations", err, got)
		}
		for _, bad := range [][]byte{nil, packed.Bytes(0)[:len(packed.Bytes(0))-1], append(slices.Clone(packed.Bytes(0)), 0)} {
			arrived.Reset(0)
			arrived.AddBytes(bad)
			if err := arrived.ReadInto(&got, 0); !errors.Is(err, ErrBadExport) {
				t.Errorf("ReadInto() of %d bytes = %v, want ErrBadExport", len(bad), err)
			}
		}
	}
}
