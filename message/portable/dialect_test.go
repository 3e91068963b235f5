package portable

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// readAs returns the fields and bodies of a text, up to the first error.
func readAs(f Format, d Dialect, text string) (string, error) {
	r := NewReader(strings.NewReader(text), f)
	r.SetDialect(d)
	var all []string
	for {
		m, err := r.Next()
		if err == io.EOF {
			return strings.Join(all, " "), nil
		}
		if err != nil {
			return "", err
		}
		all = append(all, string(m.AppendTyped(nil))+string(m.Body))
	}
}

func TestTextWithTwoMeaningsNeedsADialect(t *testing.T) {
	enclose, plain := Dialect{Quotes: QuotesEnclose}, Dialect{Quotes: QuotesText}
	escape, literal, round := Dialect{Backslashes: BackslashesEscape}, Dialect{Backslashes: BackslashesText}, Dialect{RoundDecimals: true}
	type meanings = map[Dialect]string
	for _, tc := range []struct {
		format Format
		text   string
		try    Remedy
		says   string
		means  meanings
	}{
		{CSV, "a\tb\n\"x\t1\ny\"\t2\n", TryQuotes, "line 2, column 1: ", meanings{
			enclose: `{"a":"x\t1\ny","b":"2"}`, plain: `{"a":"\"x","b":"1"} {"a":"y\"","b":"2"}`}},
		{CSV, "a|b\n0|o\n1|\"x\n2\n3|y\"\n", TryQuotes, "lines 3 to 5", meanings{enclose: `{"a":"0","b":"o"} {"a":"1","b":"x\n2\n3|y"}`}},
		{CSV, "a,b\r\n1,\"x\r\n2,y\"\r\n", TryQuotes, "lines 2 to 3", meanings{plain: `{"a":"1","b":"\"x"} {"a":"2","b":"y\""}`}},
		{CSV, "a\tb\n\"x\t1\n", TryQuotesText, "not closed", meanings{plain: `{"a":"\"x","b":"1"}`}},
		{CSV, "a\tb\n\"x\" y\t \"z\"\n", TryQuotesText, "behind a cell", meanings{plain: `{"a":"\"x\" y","b":" \"z\""}`}},
		{CSV, "a\tb:int\nx\t\\N\n", TryBackslashes, "line 2, column 3: ", meanings{escape: `{"a":"x"}`}},
		{CSV, "a,b\n\"x\",\\N\n", TryBackslashes, "null", meanings{escape: `{"a":"x"}`, literal: `{"a":"x","b":"\\N"}`}},
		{CSV, "a\tb\nx\\ny\t\\\\N\n", TryBackslashes, `x\ny`, meanings{escape: `{"a":"x\ny","b":"\\N"}`, literal: `{"a":"x\\ny","b":"\\\\N"}`}},
		{CSV, "n:decimal\n2.000000000000000003\n", TryRounding, "n:string keeps all digits", meanings{round: `{"n":2.0}`}},
		{CSV, "a;n:Numeric\nx;9007199254740993\n", TryRounding, "line 2, column 3: ", nil},
		{CSV, "n:decimal\n1e-400\n", TryRounding, "rounded to 0,", nil},
		{CSV, "_fields\n\"{\"\"n\"\":2.000000000000000003}\"\n", TryRounding, "as a string", meanings{round: `{"n":2.0}`}},
		{Objects, `{"s":"\"","n":[2.000000000000000003]}`, TryRounding, "line 1, column 16: ", meanings{round: `{"s":"\"","n":[2.0]}`}},
		{JSONLines, `{"fields":{"n":-2.000000000000000003}}`, TryRounding, "line 1, column 16: ", meanings{round: `{"n":-2.0}`}},
	} {
		_, err := readAs(tc.format, Dialect{}, tc.text)
		var at *Error
		if !errors.As(err, &at) {
			t.Errorf("%q: %v; want an error with its place", tc.text, err)
		} else if at.Try != tc.try || !strings.Contains(at.Error(), tc.says) {
			t.Errorf("%q: %v, remedy %d; want %q, remedy %d", tc.text, err, at.Try, tc.says, tc.try)
		}
		for d, want := range tc.means {
			if got, err := readAs(tc.format, d, tc.text); err != nil || got != want {
				t.Errorf("%q with %+v: %s, %v; want %s", tc.text, d, got, err, want)
			}
		}
	}
	if _, err := readAs(CSV, escape, "a\tb\nC:\\Users\tx\n"); err == nil {
		t.Error("an unknown escape was read")
	}
}

func TestEscapesCountInQuotes(t *testing.T) {
	escape := Dialect{Backslashes: BackslashesEscape}
	got, err := readAs(CSV, escape, "a,b,c,d\n"+`"x,\ny","\\","\N",\N`)
	if want := `{"a":"x,\ny","b":"\\","c":"\\N"}`; got != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
	if _, err := readAs(CSV, escape, "a\n"+`"C:\Users"`); err == nil {
		t.Error("an unknown escape was read")
	}
}

func TestTextWithOneMeaningNeedsNoDialect(t *testing.T) {
	for _, tc := range []struct {
		format     Format
		text, want string
	}{
		{CSV, "a\tb\n\"x\ny\"\t\"1\t2\"\n", `{"a":"x\ny","b":"1\t2"}`},
		{CSV, "a,b\n1,\"x, y\nz\"\n", `{"a":"1","b":"x, y\nz"}`},
		{CSV, "a\n\"x\ny\"\n", `{"a":"x\ny"}`},
		{CSV, "a\tb\nC:\\Users\\new\t\"\\N\"\n", `{"a":"C:\\Users\\new","b":"\\N"}`},
		{CSV, "a,b\nC:\\new,x\n", `{"a":"C:\\new","b":"x"}`},
		{CSV, "_store,_body\ns,\\N\ns,\"x\ny,z\"\n", "{}\\N {}x\ny,z"},
		{CSV, "a;n:decimal\nx;19,990000000000000000\ny;-0.00\nz;1.5E3\n", `{"a":"x","n":19.99} {"a":"y","n":-0.0} {"a":"z","n":1500.0}`},
		{CSV, "n:float64,s:string\n2.000000000000000003,2.000000000000000003\n", `{"n":2.0,"s":"2.000000000000000003"}`},
		{Objects, `{"a":0.10000000000000001,"b":9007199254740993,"c":"2.000000000000000003"}`, `{"a":0.1,"b":9007199254740993,"c":"2.000000000000000003"}`},
		{JSONLines, `{"body":[2.000000000000000003]}`, `{}[2.000000000000000003]`},
	} {
		if got, err := readAs(tc.format, Dialect{}, tc.text); err != nil || got != tc.want {
			t.Errorf("%q: %s, %v; want %s", tc.text, got, err, tc.want)
		}
	}
}
