package zones

import (
	"archive/zip"
	"bufio"
	"cmp"
	_ "embed"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Stint has its own copy of the tz database, because Go's is only as recent as the toolchain, and
// time.LoadLocation prefers the host's files however old they are. update.sh rebuilds the copy.
var (
	//go:embed zones.zip
	archive string
	//go:embed version.txt
	archiveVersion string
)

// A database is one release of the tz database.
type database struct {
	version string // such as 2026f
	files   fs.FS
}

var builtIn = sync.OnceValue(func() database {
	files, err := zip.NewReader(strings.NewReader(archive), int64(len(archive)))
	if err != nil {
		panic("zones: the embedded archive is damaged: " + err.Error())
	}
	return database{strings.TrimSpace(archiveVersion), files}
})

// active is the database that is in use.
var active = sync.OnceValue(func() database {
	return newest(os.DirFS(cmp.Or(os.Getenv("ZONEINFO"), "/usr/share/zoneinfo")))
})

// Version returns the release of the tz database that is in use.
func Version() string { return active().version }

// newest returns the host's database if it is newer than the built-in one. An operator can then
// follow a change of law without waiting for a release of Stint.
func newest(host fs.FS) database {
	if version := versionOf(host); version > builtIn().version { // releases sort as text
		return database{version, host}
	}
	return builtIn()
}

// versionLine matches the first line of tzdata.zi ("# version 2026f") or of +VERSION ("2026f").
var versionLine = regexp.MustCompile(`^(?:# version )?(\d{4}[a-z])\b`)

// versionOf returns the release in a zoneinfo directory, or "" if the directory does not say.
func versionOf(dir fs.FS) string {
	for _, name := range []string{"tzdata.zi", "+VERSION"} {
		f, err := dir.Open(name)
		if err != nil {
			continue
		}
		line, _ := bufio.NewReader(f).ReadString('\n')
		f.Close()
		if m := versionLine.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return ""
}

// load returns the rules of a zone that zones.txt lists. Some distributions leave out the older
// names of zones, so the built-in database fills the gaps.
func (d database) load(name string) *time.Location {
	location, err := d.read(name)
	if err != nil {
		location, err = builtIn().read(name)
	}
	if err != nil {
		panic("zones: zones.txt and zones.zip disagree: " + err.Error())
	}
	return location
}

func (d database) read(name string) (*time.Location, error) {
	data, err := fs.ReadFile(d.files, name)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(name, data)
}
