package portable

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
)

// Durables returns the durables that had not acknowledged the record that Next has just returned. It returns nil if the record does not say that.
func (r *Reader) Durables() ([]string, error) {
	durables, _, err := r.Holders()
	return durables, err
}

// Exported reports whether the last record says where its message was stored, as those of an export, of sub and of browse do.
func (r *Reader) Exported() bool {
	if r.format == CSV {
		return slices.ContainsFunc(r.columns, func(c column) bool { return c.name == columnID || c.name == columnDurables })
	}
	var place struct{ Durables json.RawMessage }
	if r.format != JSONLines || json.Unmarshal(r.raw[r.began:], &place) != nil {
		return false
	}
	return place.Durables != nil || isExported(r.raw[r.began:])
}

// OfMap reports whether the last record is the value of a key, as perdure map ls prints it.
func (r *Reader) OfMap() bool {
	if r.format != JSONLines || !bytes.Contains(r.raw, []byte(`"version"`)) {
		return false
	}
	var place struct{ Version json.RawMessage }
	err := json.Unmarshal(r.raw[r.began:], &place)
	return err == nil && place.Version != nil
}

// Holders is Durables, and also returns those of the durables that are independent maps.
func (r *Reader) Holders() (durables, maps []string, err error) {
	var place struct{ Durables, Maps []string }
	if r.format == JSONLines && bytes.Contains(r.raw, []byte(`"durables"`)) {
		err = json.Unmarshal(r.raw[r.began:], &place)
	}
	for i, c := range r.columns {
		switch {
		case r.format != CSV, len(r.cells[i].text) == 0:
		case c.name == columnDurables:
			err = errors.Join(err, json.Unmarshal(r.cells[i].text, &place.Durables))
		case c.name == columnMaps:
			err = errors.Join(err, json.Unmarshal(r.cells[i].text, &place.Maps))
		}
	}
	if err != nil {
		return nil, nil, r.wrong(0, fmt.Errorf("%w: durables and maps must be lists of names", message.ErrValue))
	}
	return place.Durables, place.Maps, nil
}
