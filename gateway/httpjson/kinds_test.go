package httpjson

import (
	"encoding/json"
	"testing"
)

// The OpenAPI document shows these values.
func TestKindsParseWhatTheirSchemasOffer(t *testing.T) {
	for _, k := range []Kind{ID, Matcher, Time, Record, Number(1, 9)} {
		values, _ := k.Schema["examples"].([]any)
		if least, ok := k.Schema["minimum"]; ok {
			values = []any{least, k.Schema["maximum"]}
		}
		if len(values) == 0 {
			t.Errorf("%v has no example", k.Schema)
		}
		for _, v := range values {
			raw, err := json.Marshal(v)
			if err == nil {
				_, err = k.Parse(raw)
			}
			if err != nil {
				t.Errorf("%s: %v", raw, err)
			}
		}
	}
}
