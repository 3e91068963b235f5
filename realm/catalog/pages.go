package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// Page keys: one byte of kind, then the id or number in big endian order.
const metaKey = "m"

func revisionKey(number uint64) string { return pageKey('r', number) }
func clusterKey(id uint64) string      { return pageKey('c', id) }
func endpointKey(id uint64) string     { return pageKey('e', id) }
func serverKey(id uint64) string       { return pageKey('s', id) }

func pageKey(kind byte, id uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte{kind}, id))
}

// pageHash returns the part of a page in the hash of the state.
func pageHash(key string, value []byte) uint64 {
	h := sha256.New()
	h.Write(binary.AppendUvarint(nil, uint64(len(key))))
	h.Write([]byte(key))
	h.Write(value)
	return binary.LittleEndian.Uint64(h.Sum(nil))
}

// put makes value the content of a page.
func (m *Machine) put(key string, value proto.Message) { m.putBytes(key, encode(value)) }

func (m *Machine) putBytes(key string, value []byte) {
	old, had := m.pages[key]
	if had && bytes.Equal(old, value) {
		return
	}
	if had {
		m.hash -= pageHash(key, old)
	}
	m.hash += pageHash(key, value)
	m.pages[key] = value
	m.touch(key)
}

func (m *Machine) remove(key string) {
	if old, had := m.pages[key]; had {
		m.hash -= pageHash(key, old)
		delete(m.pages, key)
		m.touch(key)
	}
}

func (m *Machine) touch(key string) {
	m.dirty[key] = struct{}{}
	m.view = nil
}

func (m *Machine) putMeta() { m.put(metaKey, m.meta) }

func (m *Machine) putClaims(cluster uint64) {
	if cluster == RealmGroup {
		m.putMeta()
		return
	}
	m.put(clusterKey(cluster), m.clusterByID(cluster))
}

// Changed yields the pages that have changed since its last call, with a nil value
// for a deleted page. The caller may keep the yielded values, but must not change
// them.
func (m *Machine) Changed(yield func(key, value []byte)) {
	for _, key := range slices.Sorted(maps.Keys(m.dirty)) {
		yield([]byte(key), m.pages[key])
	}
	clear(m.dirty)
}

// Hash returns the hash of the state.
func (m *Machine) Hash() uint64 { return m.hash }

// Reset empties the state.
func (m *Machine) Reset() {
	*m = Machine{
		meta:  &statepb.CatalogMeta{},
		pages: map[string][]byte{},
		dirty: map[string]struct{}{},
	}
}

// LoadPage loads a page that Changed yielded. It copies the data that it keeps.
func (m *Machine) LoadPage(key, value []byte) error {
	value = bytes.Clone(value)
	if err := m.load(key, value); err != nil {
		return fmt.Errorf("catalog: page %x: %w; the state is damaged; the realm goes on with the other core servers", key, err)
	}
	k := string(key)
	if _, twice := m.pages[k]; twice {
		return fmt.Errorf("catalog: page %x is there twice; the state is damaged; the realm goes on with the other core servers", key)
	}
	m.pages[k] = value
	m.hash += pageHash(k, value)
	return nil
}

func (m *Machine) load(key, value []byte) error {
	if string(key) == metaKey {
		return proto.Unmarshal(value, m.meta)
	}
	if string(key) == extendedKey {
		m.extended = &statepb.CatalogExtended{}
		return proto.Unmarshal(value, m.extended)
	}
	if string(key) == accessKey {
		m.access = &statepb.CatalogAccess{}
		return proto.Unmarshal(value, m.access)
	}
	if string(key) == linksKey {
		m.links = &statepb.CatalogLinks{}
		return proto.Unmarshal(value, m.links)
	}
	if len(key) > 1 && key[0] == 'u' {
		var p statepb.CatalogUser
		if err := proto.Unmarshal(value, &p); err != nil {
			return err
		}
		if p.GetName() != string(key[1:]) || p.GetHash() == "" {
			return fmt.Errorf("holds user %q", p.GetName())
		}
		if m.users == nil {
			m.users = map[string]string{}
		}
		m.users[p.GetName()] = p.GetHash() // no view shares the tables yet
		if p.GetOldHash() == "" {
			return nil
		}
		if m.oldPasswords == nil {
			m.oldPasswords = map[string]OldPassword{}
		}
		m.oldPasswords[p.GetName()] = OldPassword{Hash: p.GetOldHash(), Until: p.GetOldUntil()}
		return nil
	}
	if len(key) != 9 {
		return fmt.Errorf("is of no kind that this version knows")
	}
	var err error
	var id uint64
	switch key[0] {
	case 'r':
		var p statepb.CatalogRevision
		err, id = proto.Unmarshal(value, &p), p.GetNumber()
		m.revisions = append(m.revisions, revisionOf(&p, value))
		if m.newest.GetNumber() < id {
			m.newest = &p
		}
	case 'c':
		p := &statepb.CatalogCluster{}
		err, id = proto.Unmarshal(value, p), p.GetId()
		m.clusters = append(m.clusters, p)
	case 'e':
		p := &statepb.CatalogEndpoint{}
		err, id = proto.Unmarshal(value, p), p.GetId()
		m.endpoints = append(m.endpoints, p)
	case 's':
		p := &statepb.CatalogServer{}
		err, id = proto.Unmarshal(value, p), p.GetId()
		m.servers = append(m.servers, p)
	default:
		return fmt.Errorf("is of no kind that this version knows")
	}
	if err != nil {
		return err
	}
	if want := binary.BigEndian.Uint64(key[1:]); id != want {
		return fmt.Errorf("holds id %d", id)
	}
	return nil
}
