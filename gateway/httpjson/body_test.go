package httpjson

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestWeigh(t *testing.T) {
	items := "[{}" + strings.Repeat(",{}", 999) + "]"
	for body, heavy := range map[string]bool{
		`{"messages":[{"fields":{"a":` + items + `}}]}`:                               true,
		`{"messages":[{"fields":{"body":` + items + `}}]}`:                            true,
		`{"messages":[{"body":{"a":"}"},"fields":{"a":` + items + `}}]}`:              true,
		`{"message":{"body":1,"fields":"{\"a\":` + items + `}"}}`:                     true,
		`{"message":{"fields":"` + strings.ReplaceAll(items, "{", `\u007b`) + `"}}`:   true,
		`{"publish":[{"messages":[{"key":"body","fields":{"a":` + items + `}}]}]}`:    true,
		`{"messages":[{"body" : ` + items + `},{"body":"\\\"` + items + `"}]}`:        false,
		`{"publishes":[{"messages":[{"key":"a","body":` + items + `}]}],"delay":"1"}`: false,
		`{"body":` + items + `}`: false,
	} {
		given, err := ParseBody([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		if weight, err := given.Weigh(); err != nil || weight > 1000*objectCost != heavy || weight < int64(len(items)) {
			t.Errorf("%.60s weighs %d: %v", body, weight, err)
		}
	}
}

func TestARequestDecodesToNoMoreThanItCounts(t *testing.T) {
	for item, fits := range map[string]bool{`{}`: false, `{"a":{"a":{}}}`: false, `1`: true, `"\u00e9"`: true, `{"x":12.345,"y":12.345,"z":"a name"}`: true} {
		fields := `{"a":[` + item + strings.Repeat(","+item, 4000/len(item+",")) + "]}"
		for _, form := range []string{fields, `"` + strings.ReplaceAll(fields, `"`, `'`) + `"`} { // the second is a text
			one := `{"fields":` + form + "}"
			weight, err := Given{"messages": []byte("[" + one + strings.Repeat(","+one, 999) + "]")}.Weigh()
			if fits != (err == nil) || weight > 60<<20 || !fits && Describe(err).Status() != 413 {
				t.Errorf("4 MB of %.40s weigh %d: %v", form, weight, err)
			}
		}
	}
}

// firstWrite keeps what it is given first.
type firstWrite struct {
	*httptest.ResponseRecorder
	got []byte
}

func (w *firstWrite) SetWriteDeadline(time.Time) error { return nil }

func (w *firstWrite) Write(p []byte) (int, error) {
	if w.got == nil {
		w.got = p
	}
	return w.ResponseRecorder.Write(p)
}

func TestASharedDocumentIsNotCopied(t *testing.T) {
	w, document := &firstWrite{ResponseRecorder: httptest.NewRecorder()}, []byte{'{', '}'}
	if err := Answer(w, 200, document); err != nil || &w.got[0] != &document[0] || w.Body.String() != "{}\n" {
		t.Errorf("the answer %q is a copy, or wrong: %v", w.Body, err)
	}
}

func FuzzWeigh(f *testing.F) {
	f.Add(`{"messages":[{"body":"a\\","fields":"{}"},{"body":[1,{"a":"]"}]}],"message":{"body":1},"publish":"x"}`)
	f.Fuzz(func(t *testing.T, body string) {
		if given, err := ParseBody([]byte(body)); err == nil {
			if weight, _ := given.Weigh(); weight < 0 || weight > int64(len(body))*(objectCost+1) {
				t.Errorf("the weight is %d", weight)
			}
		}
	})
}
