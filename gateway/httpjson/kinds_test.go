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

func TestHalfOfASurrogatePairIsRefused(t *testing.T) {
	for text, whole := range map[string]bool{
		`"\ud83d\ude00\ufffd"`: true, `"\ufffd\\ud800"`: true,
		`"a\ud800b"`: false, `"\ud800"`: false, `"\udc00"`: false, `"\ud800\n\udc00"`: false, `"\ud800\ud83d\ude00"`: false,
	} {
		if _, err := ParseText([]byte(text)); (err == nil) != whole {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := ParseMessage([]byte(`{"fields": "{\"a\":\"\ud800\"}"}`)); err == nil {
		t.Error("fields in a string may have half of a pair")
	}
}
