package raftlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	registryFile  = "registry"
	registryMagic = "perdure-raftlog 1 "
)

// registry is a small file that exists in every mode. It records which copies were ever
// promised to exist, under which boot of the machine the engine last ran, and whether
// it stopped cleanly. It is replaced as a whole, so it is always consistent.
type registry struct {
	Mode string `json:"mode"`
	// Format is the format of the directory; 0 is the first.
	Format int `json:"format,omitempty"`
	// Boot and Device are of the last open. A change of either means that what
	// only the operating system held may be gone.
	Boot   string `json:"boot"`
	Device string `json:"device"`
	// Clean is true from a clean stop to the next open, false while running.
	Clean bool `json:"clean"`
	// Ready is true once the data was created completely. Without it, the data was
	// never used.
	Ready bool `json:"ready"`
	// Torn is set when mode async finds that the machine has stopped. It stays set
	// until the end of Pebble's log is cut off behind its last whole record.
	Torn bool `json:"torn"`
	// Next is the next generation in mode memory. On disk, Pebble counts.
	Next   uint32         `json:"next_generation"`
	Copies []registryCopy `json:"copies"`
}

// registryCopy is one group's copy.
type registryCopy struct {
	Group   uint64   `json:"group"`
	Replica uint64   `json:"replica"`
	Epoch   uint16   `json:"epoch"`
	Voters  []uint64 `json:"voters"`
	// Forgot says why the copy may lack something that it promised. It stays until the
	// copy is replaced, because the reason must outlive further restarts.
	Forgot string `json:"forgot,omitempty"`
}

func (c registryCopy) copy() Copy {
	return Copy{ReplicaID: c.Replica, Epoch: c.Epoch, Voters: c.Voters}
}

// loadRegistry returns nil if there is none.
func loadRegistry(fs vfs.FS, dir string) (*registry, error) {
	data, err := readFile(fs, fs.PathJoin(dir, registryFile))
	if err != nil || data == nil {
		return nil, err
	}
	body, sum := data, uint32(0)
	if head, rest, ok := bytes.Cut(data, []byte("\n")); ok {
		body = rest
		_, err = fmt.Sscanf(string(head), registryMagic+"%08x", &sum)
	} else {
		err = fmt.Errorf("no header")
	}
	if err == nil && crc32.Checksum(body, castagnoli) != sum {
		err = fmt.Errorf("checksum differs")
	}
	var r registry
	if err == nil {
		err = json.Unmarshal(body, &r)
	}
	if err != nil {
		return nil, &CorruptError{What: fmt.Sprintf("file %s", fs.PathJoin(dir, registryFile)), Err: err}
	}
	if r.Format > newestFormat {
		return nil, fmt.Errorf("raftlog: %s has format %d, and this version knows formats up to %d: a later version wrote it; upgrade this server again", dir, r.Format, newestFormat)
	}
	r.Mode = strings.TrimSuffix(r.Mode, laterMode)
	return &r, nil
}

func (r *registry) save(fs vfs.FS, dir string) error {
	content, err := r.encode()
	if err != nil {
		return err
	}
	return replaceFile(fs, dir, registryFile, content)
}

func (r *registry) encode() ([]byte, error) {
	written := *r
	if r.Format > firstFormat {
		written.Mode += laterMode
	}
	body, err := json.MarshalIndent(written, "", " ")
	if err != nil {
		return nil, fmt.Errorf("raftlog: encode registry: %w", err)
	}
	head := fmt.Sprintf(registryMagic+"%08x\n", crc32.Checksum(body, castagnoli))
	return append([]byte(head), body...), nil
}

// raise records that the directory is about to get content of a format.
func (r *registry) raise(format int, fs vfs.FS, dir string) error {
	was := r.Format
	if was >= format {
		return nil
	}
	r.Format = format
	err := r.save(fs, dir)
	if err != nil {
		r.Format = was
	}
	return err
}

func (r *registry) find(group uint64) *registryCopy {
	for i := range r.Copies {
		if r.Copies[i].Group == group {
			return &r.Copies[i]
		}
	}
	return nil
}

func (r *registry) put(group uint64, c Copy) {
	r.remove(group)
	r.Copies = append(r.Copies, registryCopy{Group: group, Replica: c.ReplicaID, Epoch: c.Epoch, Voters: c.Voters})
	slices.SortFunc(r.Copies, func(a, b registryCopy) int { return cmp.Compare(a.Group, b.Group) })
}

func (r *registry) remove(group uint64) {
	r.Copies = slices.DeleteFunc(r.Copies, func(c registryCopy) bool { return c.Group == group })
}
