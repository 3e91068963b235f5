package client

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Version is a revision with the lineage of its store, which changes when the store is restored from a backup.
// The calls that take a Version refuse one from before a restore.
type Version struct {
	Lineage  uint64 // 0 if the server runs a release that does not say
	Revision message.ID
}

// String returns the revision, "@" and the lineage. ParseVersion reads it back.
func (v Version) String() string { return fmt.Sprintf("%v@%016x", v.Revision, v.Lineage) }

// ParseVersion reads a version as String writes it.
func ParseVersion(s string) (Version, error) {
	revision, lineage, _ := strings.Cut(s, "@")
	id, badID := message.ParseID(revision)
	n, badLineage := strconv.ParseUint(lineage, 16, 64)
	if badID != nil || badLineage != nil || len(lineage) != 16 {
		return Version{}, clienterr.Refusal(ErrInvalidArgument, nil, "%.60q is not a version, such as 17@5d41402abc4b2a76", s)
	}
	return Version{n, id}, nil
}

// MarshalText implements [encoding.TextMarshaler].
func (v Version) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (v *Version) UnmarshalText(text []byte) (err error) {
	*v, err = ParseVersion(string(text))
	return err
}

func (v Version) check() error {
	if v.Lineage == 0 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "version %v has no lineage; take it from an entry or a delivery, and upgrade servers that give none", v)
	}
	return nil
}

// Version returns the revision with its lineage, also if there is no such key.
func (e Entry) Version() Version { return Version{e.lineage, e.Revision} }

// Version returns the ID with the lineage of its store. Only the deliveries of last-value and map durables
// have one. That of the end of a snapshot has the revision up to which the snapshot is complete.
func (d Delivery) Version() Version {
	e := d.event()
	if e == nil {
		return Version{}
	}
	return Version{d.c.link.opened.GetLineage(), max(d.ID(), e.until)}
}

// MapID tells the map of a watcher's delivery from others that had or will have its name: see WithMapID. It may also
// change when the store moves or forks. It is 0 for other deliveries.
func (d Delivery) MapID() uint64 {
	if d.event() == nil {
		return 0
	}
	return d.c.link.opened.GetDurableId()
}

// NewSnapshot reports whether the delivery is the first of a snapshot that the watcher has not asked for:
// see AfterRevision and WithNewSnapshots. Delete your copy of the map before you process this delivery.
func (d Delivery) NewSnapshot() bool {
	e := d.event()
	return e != nil && e.anew
}

// AfterVersion is AfterRevision with a lineage: the Version of the last delivery that was processed. If the
// store has another lineage, the error is ErrEpochChanged. Watch without the option then.
func AfterVersion(v Version) WatchOption {
	return watchOption(func(w *watchConfig) {
		// No store has the lineage of a version without one.
		w.AfterId, w.Lineage, w.Start = uint64(v.Revision), v.Lineage, perdurepb.WatchKeysRequest_START_VERSION
		if v.Lineage == 0 && v.Revision != 0 {
			w.Lineage = math.MaxUint64
		}
	})
}

// PutIfVersion is PutIf with a lineage. If the store has another lineage, the error is ErrConflict, too.
func (m *Map) PutIfVersion(ctx context.Context, key string, value []byte, v Version, opts ...PutOption) (Version, error) {
	if err := v.check(); err != nil {
		return Version{}, err
	}
	id, err := m.put(ctx, m.conditionOn(key, v), m.message(key, value, opts))
	if err != nil {
		return Version{}, err
	}
	return Version{v.Lineage, id}, nil
}

// DeleteIfVersion is DeleteIf with a lineage. If the store has another lineage, the error is ErrConflict, too.
func (m *Map) DeleteIfVersion(ctx context.Context, key string, v Version) error {
	if err := v.check(); err != nil {
		return err
	}
	return m.remove(ctx, m.conditionOn(key, v), key)
}

// conditionOn says which version a key must have. Beside a lineage, the protocol wants the id 2^64-1.
func (m *Map) conditionOn(key string, v Version) []*perdurepb.Transaction_Condition {
	c := m.condition(key, math.MaxUint64)
	c[0].Lineage, c[0].Revision = v.Lineage, uint64(v.Revision)
	return c
}
