package datadir

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
)

// identityFile is the name of the file that records which server a data directory
// belongs to. It is written before any promise in it takes effect, and its entries are
// never removed.
const identityFile = "server.json"

// RealmID identifies a realm for ever. Zero means no realm.
type RealmID [16]byte

func (id RealmID) String() string { return hex.EncodeToString(id[:]) }

// Zero reports whether the id stands for no realm.
func (id RealmID) Zero() bool { return id == RealmID{} }

// MarshalText implements [encoding.TextMarshaler].
func (id RealmID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (id *RealmID) UnmarshalText(text []byte) error {
	b, err := hex.DecodeString(string(text))
	if err != nil || len(b) != len(id) {
		return fmt.Errorf("realm id %q: want %d hexadecimal digits", text, 2*len(id))
	}
	copy(id[:], b)
	return nil
}

// Identity is what a data directory must remember about its server.
type Identity struct {
	// Install is drawn once for each directory. A server that returns with another
	// number has lost its directory.
	Install uint64 `json:"install,string"`
	Name    string `json:"name"`
	// Realm is the realm that the directory belongs to.
	Realm RealmID `json:"realm"`
	// Founded means that all core servers belong to the realm, so that this one may
	// take part.
	Founded bool `json:"founded"`
	// Proposed is the realm id that this server drew for a formation that is not
	// complete.
	Proposed RealmID `json:"proposed"`
	// Server is the id that the realm gave an auxiliary server.
	Server uint64 `json:"server,string"`

	Promised Promised `json:"promotions,omitzero"`

	// Sum is the checksum of the fields before Promised. Earlier releases leave it out when they write the file.
	Sum uint32 `json:"sum,omitempty"`
}

func (id *Identity) sum() uint32 {
	return crc32.ChecksumIEEE(fmt.Appendln(nil, id.Install, id.Name, id.Realm, id.Founded, id.Proposed, id.Server))
}

// Promised is what a server must remember about the promotions of sites.
type Promised struct {
	// Heard covers all promotions of which servers of the realm have told this one.
	Heard catalog.Promotions `json:"heard"`
	// Conflict means that Heard has promotions of both sites, which did not know of each other.
	Conflict bool `json:"conflict,omitempty"`
	// Pledge is the last promotion in which this server has taken part.
	Pledge Pledge `json:"pledge,omitzero"`
	// Group are the promotions after which this server's replica of the realm group began.
	Group catalog.Promotions `json:"group"`
}

// Pledge identifies an attempt to promote a site.
type Pledge struct {
	Promotions catalog.Promotions `json:"promotions"`
	Promoter   uint64             `json:"promoter,string"` // drawn for each attempt
}

// OpenIdentity reads the identity in dir, or draws a new one.
func OpenIdentity(dir, name string) (*Identity, error) {
	path := filepath.Join(dir, identityFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		id := &Identity{Install: process.Random64(), Name: name}
		return id, id.Save(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	id := &Identity{}
	err = json.Unmarshal(data, id)
	if err == nil && id.Install == 0 {
		err = errors.New("it has no install number")
	}
	if err == nil && id.Sum != 0 && id.Sum != id.sum() {
		err = errors.New("its checksum differs")
	}
	if err != nil {
		return nil, fmt.Errorf("data: %s is damaged: %w; take that one file from a copy of the directory, or %s", path, err, StartEmpty)
	}
	if id.Sum = 0; id.Name != name {
		return nil, fmt.Errorf("data: %s belongs to server %q, this one is %q; choose another --data", dir, id.Name, name)
	}
	return id, nil
}

// Save writes the identity. It survives a power loss after save has returned.
func (id *Identity) Save(dir string) error {
	summed := *id
	summed.Sum = id.sum()
	data, err := json.MarshalIndent(&summed, "", "  ")
	if err != nil {
		return err
	}
	return WriteFile(dir, identityFile, data)
}

// StartEmpty is the last advice for a data directory that cannot be used.
const StartEmpty = "move the directory away and start with an empty one; the server then copies its data from the others, and a cluster without another copy begins empty"
