package zones

import (
	"io/fs"
	"testing"
	"testing/fstest"
	"time"
)

// Every name is a time zone, and none stands for another one.
func TestNames(t *testing.T) {
	if len(known().names) < 400 {
		t.Fatalf("got %d zone names, want at least 400", len(known().names))
	}
	for i, name := range known().names {
		number, found := Find(name)
		if _, err := builtIn().read(name); err != nil || !found || number != i || Name(number) != name || Get(number).String() != name {
			t.Errorf("zone %s: read error %v, Find() = %d, %v; want a readable zone at its own index", name, err, number, found)
		}
	}
}

func hoursFromUTC(in *time.Location) int {
	_, seconds := time.Date(2027, time.January, 1, 12, 0, 0, 0, in).Zone()
	return seconds / 3600
}

// These zones changed their rules in 2026.
func TestRulesAreCurrent(t *testing.T) {
	for name, want := range map[string]int{"America/Vancouver": -7, "America/Edmonton": -6, "Africa/Casablanca": 0} {
		number, _ := Find(name)
		if got := hoursFromUTC(Get(number).Location); got != want {
			t.Errorf("%s is at UTC%+d on January 1, 2027, want UTC%+d", name, got, want)
		}
	}
}

func TestTheNewerDatabaseWins(t *testing.T) {
	tokyo, err := fs.ReadFile(builtIn().files, "Asia/Tokyo")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file, text, version string
		berlin              int
	}{
		{"tzdata.zi", "# version 2025b\n", builtIn().version, 1},
		{"README", "2099a\n", builtIn().version, 1},
		{"tzdata.zi", "# version 2099a\n", "2099a", 9},
		{"+VERSION", "2099b\n", "2099b", 9},
	} {
		d := newest(fstest.MapFS{c.file: {Data: []byte(c.text)}, "Europe/Berlin": {Data: tokyo}})
		berlin, paris := hoursFromUTC(d.load("Europe/Berlin")), hoursFromUTC(d.load("Europe/Paris"))
		if d.version != c.version || berlin != c.berlin || paris != 1 {
			t.Errorf("with %q in %s: version %s, Berlin %+d, Paris %+d; want %s, %+d, +1", c.text, c.file, d.version, berlin, paris, c.version, c.berlin)
		}
	}
}
