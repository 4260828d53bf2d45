package members

import "testing"

func TestOtherTimeZones(t *testing.T) {
	v := View{Self: "a"}
	for name, version := range map[string]string{"a": "2026f", "same": "2026f", "newer": "2027a", "unknown": ""} {
		m, err := decodeMeta(meta{startID: 7, zone: "rack-1", tzdata: version}.encode())
		if err != nil {
			t.Fatal(err)
		}
		member := (&peer{state: Alive, meta: m}).member(name)
		if name == v.Self {
			v.Members = append([]Member{member}, v.Members...) // Get searches by name
		} else {
			v.Members = append(v.Members, member)
		}
	}
	if got := v.OtherTimeZones(); len(got) != 1 || got[0].Name != "newer" || got[0].TZData != "2027a" {
		t.Errorf("OtherTimeZones() = %+v, want only the member with 2027a", got)
	}
}
