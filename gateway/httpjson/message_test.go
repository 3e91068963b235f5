package httpjson

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestFieldsKeepTheirDigits(t *testing.T) {
	forms := []string{`{"fields":{"n":%s}}`, `{"fields":{"a":{"n":[%s]}},"headers":{"n":1}}`, `{"fields":"{\"n\":%s}"}`}
	for _, form := range forms {
		for _, number := range []string{"1.000000000000000001", "12345678901234567.89", "9223372036854775808", "-9007199254740993.0", "1e-400"} {
			_, err := ParseMessage(fmt.Appendf(nil, form, number))
			if !strings.Contains(fmt.Sprint(err), "write it as a string") {
				t.Errorf("%s in %s: %v", number, form, err)
			}
		}
		for _, number := range []string{"0.30000000000000004", "0.10000000000000001", "1.7976931348623157e+308", "5e-324", "9223372036854775807"} {
			if _, err := ParseMessage(fmt.Appendf(nil, form, number)); err != nil {
				t.Errorf("%s in %s: %v", number, form, err)
			}
		}
	}
	if _, err := ParseMessage(json.RawMessage(`{"fields":{"n":1},"body":{"n":1.000000000000000001}}`)); err != nil {
		t.Errorf("a body stays text: %v", err)
	}
}
