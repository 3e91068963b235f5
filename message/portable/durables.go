package portable

import (
	"encoding/json"
	"fmt"

	"github.com/perdure/perdure/message"
)

// Durables returns the durables that had not acknowledged the record that Next has just returned. It returns nil if the record does not say that.
func (r *Reader) Durables() ([]string, error) {
	var place struct{ Durables []string }
	var err error
	if r.format == JSONLines {
		err = json.Unmarshal(r.raw[r.began:], &place)
	}
	for i, c := range r.columns {
		if r.format == CSV && c.name == columnDurables && len(r.cells[i].text) > 0 {
			err = json.Unmarshal(r.cells[i].text, &place.Durables)
		}
	}
	if err != nil {
		return nil, r.wrong(0, fmt.Errorf("%w: durables must be a list of names", message.ErrValue))
	}
	return place.Durables, nil
}
