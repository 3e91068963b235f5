package httpjson

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestTimesNeedAnOffset(t *testing.T) {
	for text, refused := range map[string]bool{
		`"2030-01-02T15:04:05Z"`: false, `"2030-01-02 15:04-05:00"`: false, `"2030-01-02T15:04:05"`: true, `"2030-01-02"`: true,
	} {
		_, ofParameter := ParseTime(json.RawMessage(text))
		_, ofRecord := ParseMessage(json.RawMessage(`{"body":"x","deliver_at":` + text + `}`))
		_, ofLoose := ParseMessage(json.RawMessage(`{"body":"x","headers":{"n":1},"deliver_at":` + text + `}`))
		for i, err := range []error{ofParameter, ofRecord, ofLoose} {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "no offset") {
				t.Errorf("%s, way %d: %v", text, i, err)
			}
		}
	}
}

func TestPlusOfAQueryIsExplained(t *testing.T) {
	for text, lost := range map[string]bool{
		`"2030-01-02T15:04:05 02:00"`: true, `"2030-01-02 15:04 0530"`: true, `"2030-01-02 15:04"`: false, `"next week"`: false,
	} {
		if _, err := ParseTime(json.RawMessage(text)); errors.Is(err, ErrLostPlus) != lost {
			t.Errorf("%s: %v", text, err)
		}
	}
}
