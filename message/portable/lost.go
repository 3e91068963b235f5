package portable

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/perdure/perdure/message"
)

// Lost marks a record that a promotion has lost. With the store and the durables of the record, it has what the store needs to
// recover the message. Its large numbers are texts in JSON, so that programs which filter the lines do not round them.
type Lost struct {
	Promotion uint64   `json:"promotion"`
	ID        uint64   `json:"id,string"`
	Links     []string `json:"links,omitempty"` // the destinations to which the message had not crossed
	Series    uint64   `json:"series,string,omitempty"`
	Number    uint64   `json:"number,string,omitempty"`
	Alias     uint64   `json:"alias,string,omitempty"`
	Deleted   bool     `json:"deleted,omitempty"` // the record is not a message, but the deletion of its key

	Born       int64               `json:"born,string,omitempty"`   // the time of the store from which its times to live count
	Rest       bool                `json:"rest,omitempty"`          // it has further targets
	Successors map[string]string   `json:"successors,omitempty"`    // the present names of some durables
	Former     uint64              `json:"former,string,omitempty"` // its first id, if it was recovered and lost again
	Unretained bool                `json:"unretained,omitempty"`    // retention is not to get it
	Letters    map[string][]string `json:"letters,omitempty"`       // of some durables: the discarding queues that their dead letters can reach
}

func (l *Lost) appendTo(dst []byte) []byte {
	if l == nil {
		return dst
	}
	text, _ := json.Marshal(l) // every value of the type has a text
	return append(dst, text...)
}

// Lost returns the store, the durables, the id and the mark of the record that Next has just returned. It returns nil if that record has no mark.
func (r *Reader) Lost() (*Record, error) {
	var place struct{ Store, Durables, Lost json.RawMessage }
	record := &Record{}
	switch line := r.raw[r.began:]; {
	case r.format == CSV:
		for i, c := range r.columns {
			switch c.name {
			case columnStore:
				place.Store = message.AppendText(nil, string(r.cells[i].text))
			case columnDurables:
				place.Durables = r.cells[i].text
			case columnLost:
				place.Lost = r.cells[i].text
			}
		}
	case r.format == JSONLines && bytes.Contains(line, []byte(`"lost"`)):
		if err := json.Unmarshal(line, &place); err != nil {
			return nil, r.wrong(0, err)
		}
	}
	if len(place.Lost) == 0 || string(place.Lost) == "null" {
		return nil, nil
	}
	err := errors.Join(json.Unmarshal(place.Store, &record.Store), json.Unmarshal(place.Durables, &record.Durables), json.Unmarshal(place.Lost, &record.Lost))
	if err != nil || record.Lost == nil || record.Lost.ID == 0 {
		return nil, r.wrong(0, fmt.Errorf("%w: store, durables and lost must be as perdure site lost has written them", message.ErrValue))
	}
	record.ID = message.ID(record.Lost.ID)
	return record, nil
}
