package httpjson

import (
	"encoding/json"
	"testing"
)

func TestAPageEncodesAsPackageJSONWould(t *testing.T) {
	for _, b := range []*Browsed{
		{Messages: []Encoded[storedMessage]{}},
		{Lineage: "00ff", Next: 7, Messages: []Encoded[storedMessage]{[]byte(`{"body":"<b>[]"}`), []byte(`{"id":"2"}`)}},
	} {
		want, _ := json.Marshal(b)
		got, err := Encode(b)
		if err != nil || string(got) != string(want) {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}
