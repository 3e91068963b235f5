package bitrot

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// The sizes of headers, from cluster/journal/format.go.
const (
	segmentHeader = 48
	// Header is the size of a record's header.
	Header = 56
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Record is a whole record of an entry.
type Record struct {
	File   string
	Offset int64 // of its header
	Length int   // of the data behind that
	Index  uint64
}

// Publishes returns the whole records of entries with published messages, in the order of each journal.
func Publishes(data string) (list []Record, err error) {
	files, err := filepath.Glob(filepath.Join(data, "*", "data", "journal", "*.seg"))
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a running server may have released it
			return nil, err
		}
		list = append(list, publishesIn(file, b)...)
	}
	return list, err
}

func publishesIn(file string, b []byte) (list []Record) {
	if len(b) < segmentHeader {
		return nil
	}
	be := binary.BigEndian
	first, nonce := be.Uint64(b[16:]), be.Uint32(b[28:])
	for at := segmentHeader; at+Header <= len(b); at += 8 {
		h := b[at : at+Header]
		length := int(be.Uint32(h[4:]))
		if h[0] != 0xd7 || be.Uint32(h[52:]) != crc32.Checksum(h[:52], castagnoli)^nonce || be.Uint64(h[8:]) < first || at+Header+length > len(b) {
			continue
		}
		entry := b[at+Header : at+Header+length]
		if _, commands, ok := cluster.ReadEntry(entry); ok && slices.ContainsFunc(commands, publishes) && cluster.CheckEntry(entry) == nil {
			list = append(list, Record{file, int64(at), length, be.Uint64(h[24:])})
		}
		at += (Header+length+7)&^7 - 8
	}
	return list
}

func publishes(command []byte) bool {
	return strings.HasPrefix(store.Command(command), "publish store=")
}

// Flip changes a byte of the record. at counts from the beginning of its header.
func (r Record) Flip(at int) error {
	f, err := os.OpenFile(r.File, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, r.Offset+int64(at)); err == nil {
		b[0] ^= 0x24
		_, err = f.WriteAt(b, r.Offset+int64(at))
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// young is how many of the newest records Strike spares. After a power cut, damage at the end of a journal looks like a torn write.
const young = 8

// Strike changes one byte in each of up to n old entries with messages, and returns how many it has changed. With headers,
// every third byte is in the header of its record.
func Strike(data string, rng *rand.Rand, n int, headers bool) (struck int, err error) {
	list, err := Publishes(data)
	if err != nil {
		return 0, err
	}
	var old []Record
	for i, r := range list {
		if i+young < len(list) && filepath.Dir(list[i+young].File) == filepath.Dir(r.File) {
			old = append(old, r)
		}
	}
	for _, i := range rng.Perm(len(old))[:min(n, len(old))] {
		at := Header + rng.IntN(old[i].Length)
		if headers && rng.IntN(3) == 0 {
			at = rng.IntN(Header)
		}
		if err := old[i].Flip(at); err == nil {
			struck++
		} else if !errors.Is(err, fs.ErrNotExist) {
			return struck, err
		}
	}
	return struck, nil
}

// StrikeEnds changes one byte of the newest entry with messages, and one of the header of some segment. The server must be down.
func StrikeEnds(data string, rng *rand.Rand) error {
	list, err := Publishes(data)
	if err != nil || len(list) == 0 {
		return err
	}
	newest, segment := list[len(list)-1], Record{File: list[rng.IntN(len(list))].File}
	return errors.Join(newest.Flip(rng.IntN(Header+newest.Length)), segment.Flip(rng.IntN(segmentHeader)))
}
