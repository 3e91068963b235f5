package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// ViewFile is the name of an encoded view in the data directory of a server.
const ViewFile = "realm.view"

// ErrView means that bytes are not an encoded view, or that it is damaged.
var ErrView = errors.New("catalog: not a view, or a damaged one; fetch it from a core server again")

// An encoded view is viewMagic, the CRC32C of the rest in little endian order,
// and a statepb.CatalogView.
const viewMagic = "PRV2"

// firstMagic begins the views that releases up to 0.6 have stored, unless these had keys that need a level. The rest is the same.
const firstMagic = "PRV1"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type page struct {
	key   string
	value []byte
}

// viewPages returns the pages of a view: all pages except those of older revisions.
func (m *Machine) viewPages() []page {
	newest := revisionKey(m.meta.GetRevision())
	var out []page
	for key, value := range m.pages {
		if key[0] != 'r' || key == newest {
			out = append(out, page{key, value})
		}
	}
	slices.SortFunc(out, func(a, b page) int { return strings.Compare(a.key, b.key) })
	return out
}

// Encode returns the view for sending, or for a file. It contains only the newest
// revision.
func (v *View) Encode() []byte {
	message := statepb.CatalogView{Epoch: uint32(v.Position.Epoch), Index: v.Position.Index}
	for _, p := range v.pages {
		message.Pages = append(message.Pages, &statepb.CatalogPage{Key: []byte(p.key), Value: p.value})
	}
	body := encode(&message)
	out := make([]byte, 0, len(viewMagic)+4+len(body))
	out = append(out, viewMagic...)
	out = binary.LittleEndian.AppendUint32(out, crc32.Checksum(body, castagnoli))
	return append(out, body...)
}

// Sum returns a checksum of the content. It ignores the position, so all servers and releases have the same
// sum for the same state.
func (v *View) Sum() []byte {
	return slices.Clone(v.WithPosition(Position{}).Encode()[len(viewMagic):][:4])
}

// DecodeView reads what Encode wrote. b is not kept. Errors wrap ErrView.
func DecodeView(b []byte) (*View, error) {
	if len(b) < len(viewMagic)+4 || string(b[:len(viewMagic)]) != viewMagic && string(b[:len(viewMagic)]) != firstMagic {
		return nil, ErrView
	}
	body := b[len(viewMagic)+4:]
	if binary.LittleEndian.Uint32(b[len(viewMagic):]) != crc32.Checksum(body, castagnoli) {
		return nil, fmt.Errorf("%w: its checksum differs", ErrView)
	}
	var message statepb.CatalogView
	if err := proto.Unmarshal(body, &message); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrView, err)
	}
	m := New()
	for _, p := range message.GetPages() {
		if err := m.LoadPage(p.GetKey(), p.GetValue()); err != nil {
			return nil, fmt.Errorf("%w: %v", ErrView, err)
		}
	}
	if err := m.Loaded(0); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrView, err)
	}
	return m.View().WithPosition(Position{uint16(message.GetEpoch()), message.GetIndex()}), nil
}
