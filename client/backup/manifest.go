package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

const (
	manifestName = "manifest.json"
	realmName    = "realm.yaml"
	usersName    = "users.json"

	// Each format adds keys: 2 has gaps, 3 users, 4 realm_doubt, and 5 link_gaps. Readers take all of them.
	oldestFormat = 1
	newestFormat = 5

	// maxManifest bounds what is read as a manifest. A cluster takes some hundred bytes.
	maxManifest = 16 << 20
)

// Manifest lists the files of a backup, with what they contain. Its JSON is the format of
// manifest.json.
type Manifest struct {
	Format   int       `json:"format"`
	Version  string    `json:"perdure_version"` // of Perdure, in the program that made the backup
	Made     time.Time `json:"made"`
	Realm    string    `json:"realm"`
	Revision uint64    `json:"realm_revision"`
	File     File      `json:"realm_file"` // the realm definition
	// Doubt says why the definition may not have been the newest one. It is empty if a majority of the
	// core servers has confirmed it.
	Doubt string `json:"realm_doubt,omitempty"`
	// Users are the users with passwords, as a list of client.UserHash. It is nil if there were none.
	Users    *File     `json:"users_file,omitempty"`
	Clusters []Cluster `json:"clusters"`
	Missing  []Missing `json:"missing_clusters,omitempty"`
	// LinkGaps describes the links that lose messages after a restoration, because these crossed
	// between the copies of two clusters.
	LinkGaps []string `json:"link_gaps,omitempty"`
}

// File is a file of a backup.
type File struct {
	Name   string `json:"file"` // in the directory of the backup
	Bytes  uint64 `json:"bytes"`
	SHA256 string `json:"sha256"` // in hex
}

// Cluster is a cluster in a backup.
type Cluster struct {
	Name string `json:"name"` // of the cluster; File.Name is that of its state file
	File
	Applied   uint64 `json:"applied"` // index of the log entry at which the state was captured
	StateHash string `json:"state_hash"`
	Messages  uint64 `json:"messages"`
	// Service is the service that was copied because the cluster had no leader. The state
	// may lack messages that were confirmed after the entry Applied. It is empty if the
	// leader was copied.
	Service string `json:"from_service,omitempty"`
}

// Missing is a cluster of the realm definition that could not be copied.
type Missing struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// Gaps describes what the backup may lack, with one text for each affected cluster or link. It
// returns nil if the backup is complete.
func (m *Manifest) Gaps() []string {
	var gaps []string
	if m.Doubt != "" {
		gaps = append(gaps, fmt.Sprintf("the clusters and stores of revisions after %v may be missing: %s", usertext.Revision(m.Revision), m.Doubt))
	}
	for _, c := range m.Clusters {
		if c.Service != "" {
			gaps = append(gaps, fmt.Sprintf("cluster %s had no leader that could confirm its state: the file has the state of service %s at entry %d, "+
				"and may lack later messages", c.Name, c.Service, c.Applied))
		}
	}
	for _, c := range m.Missing {
		gaps = append(gaps, fmt.Sprintf("cluster %s is missing: %s", c.Name, c.Why))
	}
	return append(gaps, m.LinkGaps...)
}

// encode returns the contents of manifest.json.
func (m *Manifest) encode() ([]byte, error) {
	b, err := json.MarshalIndent(m, "", "  ")
	return append(b, '\n'), err
}

// parseManifest reads the contents of manifest.json. It accepts only bare file names, each
// once, because Restore opens them.
func parseManifest(b []byte) (*Manifest, error) {
	if len(b) > maxManifest {
		return nil, fmt.Errorf("it has more than %d bytes", maxManifest)
	}
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, err
	}
	if head.Format > newestFormat {
		return nil, fmt.Errorf("it has format %d, and this version reads up to %d: %w", head.Format, newestFormat, ErrNewer)
	}
	m := new(Manifest)
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		return nil, err
	}
	if m.Format < oldestFormat {
		return nil, fmt.Errorf("format %d", m.Format)
	}
	if err := m.validate(); err != nil {
		return nil, err
	}
	return m, nil
}

// validate reports the first name or sum that cannot be right.
func (m *Manifest) validate() error {
	files, clusters := map[string]bool{manifestName: true}, map[string]bool{"": true}
	file := func(f File) error {
		sum, err := hex.DecodeString(f.SHA256)
		switch {
		case !fileName.MatchString(f.Name) || files[f.Name]:
			return fmt.Errorf("%q is not a valid file name, or is listed twice", f.Name)
		case err != nil || len(sum) != sha256.Size:
			return fmt.Errorf("%s: %q is not a SHA-256", f.Name, f.SHA256)
		}
		files[f.Name] = true
		return nil
	}
	cluster := func(name string) error {
		if clusters[name] {
			return fmt.Errorf("cluster %q has no name, or is listed twice", name)
		}
		clusters[name] = true
		return nil
	}
	if err := file(m.File); err != nil {
		return err
	}
	if m.Users != nil {
		if err := file(*m.Users); err != nil {
			return err
		}
	}
	for _, c := range m.Missing {
		if err := cluster(c.Name); err != nil {
			return err
		}
	}
	for _, c := range m.Clusters {
		if err := cluster(c.Name); err != nil {
			return err
		}
		if err := file(c.File); err != nil {
			return err
		}
	}
	return nil
}

// fileName matches names that are valid on every system.
var fileName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// clusterFiles returns a file name for each cluster: the cluster's own name where it is
// valid on every system, else a number.
func clusterFiles(clusters []realm.Cluster) []string {
	taken := map[string]bool{manifestName: true, realmName: true, usersName: true}
	names := make([]string, len(clusters))
	for i, c := range clusters {
		name := c.Name + ".state"
		if c.PartOf != "" {
			name = c.PartOf + "." + c.Durability.String() + ".state"
		}
		if !fileName.MatchString(name) || taken[strings.ToLower(name)] {
			name = fmt.Sprintf("cluster-%d.state", i+1)
			for n := 2; taken[name]; n++ {
				name = fmt.Sprintf("cluster-%d-%d.state", i+1, n)
			}
		}
		taken[strings.ToLower(name)] = true
		names[i] = name
	}
	return names
}

// checkPiece is how much of a file is read at a time.
const checkPiece = 1 << 20

// check reads in to its end, and reports whether that is the file in the manifest.
func (f *File) check(ctx context.Context, in io.Reader) error {
	return f.scan(ctx, in, func(io.Reader) {})
}

// scan is check, and lets look read the file on the way, as far as it wants.
func (f *File) scan(ctx context.Context, in io.Reader, look func(io.Reader)) error {
	s := &summing{ctx: ctx, in: in, sum: sha256.New()}
	look(s)
	if _, err := io.Copy(io.Discard, s); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	switch {
	case s.size != f.Bytes:
		return errorf(Different, "%s has %d bytes, and had %d when the backup was made", f.Name, s.size, f.Bytes)
	case hex.EncodeToString(s.sum.Sum(nil)) != f.SHA256:
		return errorf(Different, "%s has changed since the backup was made: its SHA-256 differs", f.Name)
	}
	return nil
}

// summing sums up what is read, until ctx ends.
type summing struct {
	ctx  context.Context
	in   io.Reader
	sum  hash.Hash
	size uint64
}

// Read implements [io.Reader].
func (s *summing) Read(b []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := s.in.Read(b)
	s.sum.Write(b[:n])
	s.size += uint64(n)
	return n, err
}

// loadID returns the idempotency key for loading the file. It is the same in every attempt,
// and never 0.
func (f *File) loadID() uint64 {
	sum, _ := hex.DecodeString(f.SHA256) // validate has accepted it
	return max(binary.BigEndian.Uint64(sum), 1)
}
