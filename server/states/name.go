package states

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A server saves old data before it deletes its copy. Only the name of the file says why it did: release 0.6 refuses a manifest
// with a key that it does not know. A misread name would hide the only copy of a message, or advise the wrong command.
// So only this file builds or examines such names, and one table has each kind with its way back.
//
// For example, main.main-3.before-epoch-1.state.set-aside is of the kind Absent, and perdure cluster recover reads it.

// Kind says why a server has saved old data.
type Kind int

// The kinds. All but Beginning are set aside: no cluster loads them by itself.
const (
	Unknown   Kind = iota // the name is not one of old data, or an operator has changed it
	Beginning             // a cluster was formed again from it; Number is the new epoch, and ID the time
	Absent                // the service was absent when its cluster was formed again; Number is the new epoch
	Astray                // as Absent, but the service has given used ids to other messages, so its ids do not tell what is lost
	OldSite               // a promotion has left the service behind; Number is the promotion
	Lost                  // the realm has lost the revision that the service had
	Surplus               // the stores of a loaded state that its cluster lacks; ID begins the hash of that state
	Behind                // the messages behind a damaged entry; Number is that entry, and ID the replica
)

// Way is how an operator gets the messages of a file back. No way replaces the content of a store.
type Way int

// The ways.
const (
	Import  Way = iota // perdure state export, and perdure store import
	Recover            // perdure cluster recover, which finds by their ids the messages that the cluster lacks
	Load               // perdure cluster load into unused stores, and Import for the others
)

// kinds has the form of each kind in a name, with N for the number, and its way back.
var kinds = map[Kind]struct {
	form string
	way  Way
}{
	Beginning: {"epoch-N.ID", Import},
	Absent:    {"before-epoch-N", Recover},
	Astray:    {"astray-N", Import},
	OldSite:   {"site-N-ID", Recover},
	Lost:      {"lost-ID", Load},
	Surplus:   {"surplus-ID", Load},
	Behind:    {"behind-ID-N", Import},
}

// Way returns the way back for a kind.
func (k Kind) Way() Way { return kinds[k].way }

const (
	loadedSuffix   = ".loaded"
	setAsideSuffix = ".set-aside"
	// recoveredMark stands before the form.
	recoveredMark = ".lossless"
)

// Name is what the name of a file with old data says.
type Name struct {
	Kind   Kind
	Number uint64
	ID     string // distinguishes the files of one service
	// Recovered says that the cluster has all confirmed messages of the file: it has lost none, or has got them back.
	Recovered bool

	// Only ParseName sets these.
	SetAside bool // also for the kind Unknown
	Loaded   bool // of a Beginning
	formAt   int  // where the dot before the form is
}

// File returns the name for the data of a service.
func (n Name) File(cluster, service string) string {
	which := "." + strings.NewReplacer("N", strconv.FormatUint(n.Number, 10), "ID", n.ID).Replace(kinds[n.Kind].form)
	if n.Recovered {
		which = recoveredMark + which
	}
	suffix := setAsideSuffix
	if n.Kind == Beginning {
		suffix = ""
	}
	return fileStem(cluster, service, len(which)+len(suffix)) + which + stateSuffix + suffix
}

// BeginningOf returns a new name for the state with which an epoch begins. The cluster may be about to load an earlier file.
func BeginningOf(epoch uint16) Name {
	return Name{Kind: Beginning, Number: uint64(epoch), ID: strconv.FormatInt(time.Now().UnixMicro(), 10)}
}

// patterns match the ends of the names of each kind.
var patterns = func() map[Kind]*regexp.Regexp {
	all := map[Kind]*regexp.Regexp{}
	for kind, row := range kinds {
		form := strings.NewReplacer("N", `(?P<number>[0-9]+)`, "ID", `(?P<id>[0-9a-f]+)`, ".", `\.`).Replace(row.form)
		suffix := `\.set-aside`
		if kind == Beginning {
			suffix = `(?P<loaded>\.loaded(?:\.[0-9]+)?)?` // see markLoaded
		}
		all[kind] = regexp.MustCompile(`\.` + form + `\.state` + suffix + `$`)
	}
	return all
}()

// stem matches the result of fileStem: one with a checksum, or the names of the cluster and the service.
var stem = regexp.MustCompile(`^_.*-[0-9a-f]{12}|^[^.]*(?:\.[^.]*)?`)

// ParseName reads the name of a file in the state directory.
func ParseName(file string) Name {
	n := Name{SetAside: strings.HasSuffix(file, setAsideSuffix)}
	for kind, pattern := range patterns { // at most one matches
		match := pattern.FindStringSubmatch(file)
		if match == nil {
			continue
		}
		n.Kind, n.formAt = kind, len(file)-len(match[0])
		for i, part := range pattern.SubexpNames() {
			switch part {
			case "number":
				n.Number, _ = strconv.ParseUint(match[i], 10, 64) // too many digits give the greatest number
			case "id":
				n.ID = match[i]
			case "loaded":
				n.Loaded = match[i] != ""
			}
		}
		marks := stem.ReplaceAllString(file[:n.formAt], "") // a cluster or a service may have the name of the mark
		n.Recovered = slices.Contains(strings.Split(marks, "."), recoveredMark[1:])
	}
	return n
}

// Comparable reports whether a recovery can compare the ids in the file with those of a store. That holds for the
// kind Lost too, whose store may have moved before a promotion.
func (n Name) Comparable() bool { return n.Kind.Way() == Recover || n.Kind == Lost }

// Promotion returns the promotion that has left the file, or 0.
func (n Name) Promotion() uint64 {
	if n.Kind != OldSite {
		return 0
	}
	return n.Number
}

// withMark puts a mark before the form in a name. A name that gets too long loses its beginning.
func withMark(file, mark string) string {
	at := ParseName(file).formAt
	marked := file[:at] + mark + file[at:]
	if over := len(marked) - longestName; over > 0 {
		return "_" + marked[over+1:]
	}
	return marked
}

// beforeLoad returns the name that a Beginning had before it was loaded.
func beforeLoad(file string) string { return file[:strings.LastIndex(file, stateSuffix)] + stateSuffix }

// Unused returns the name of a kind without an ID if no file has it, and otherwise adds a checksum of id. A service may leave several
// states behind when one epoch begins, and each may have the only copy of a message. So none of them replaces another.
func (s *States) Unused(file string, id uint64) string {
	_, err := os.Lstat(filepath.Join(s.options.Dir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return file
	}
	return withMark(file, fmt.Sprintf(".%08x", crc32.ChecksumIEEE(fmt.Append(nil, id))))
}
