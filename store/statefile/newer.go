package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// newestLevel is store.NewestLevel.
const newestLevel = 5

// levelIn returns the level in a manifest that may not decode as a whole. It returns 0 if it finds none.
func levelIn(manifest []byte) uint32 {
	var m struct {
		Level uint32 `json:"level"`
	}
	_ = json.Unmarshal(manifest, &m) // the caller has an error for this manifest already
	return m.Level
}

// unknown returns the error for content that passes its checksum, but that this version cannot accept.
// A later level may have new forms and higher limits. At a known level, no server writes such content.
func (r *Reader) unknown(at int64, format string, args ...any) error {
	if r.level <= newestLevel {
		return r.wrong(Altered, at, format, args...)
	}
	return r.wrong(Newer, at, "the file has level %d, and this version knows levels up to %d: %s", r.level, newestLevel, fmt.Sprintf(format, args...))
}

// unknownRecord is unknown for a record of a later level. A lost or repeated block also makes records wrong, and only
// the trailer shows that damage. So unknownRecord reads the rest of the file before it reports [Newer].
func (r *Reader) unknownRecord(at int64, reason string) error {
	verdict := r.unknown(at, "%s", reason)
	for {
		_, err := r.Next()
		if errors.Is(err, io.EOF) {
			return verdict
		} else if err != nil {
			return err
		}
	}
}
