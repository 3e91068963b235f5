package portable

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/perdure/perdure/message"
)

// wide encodes text as UTF-16 with a mark, as Windows programs do.
func wide(text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// TestFilesAsTheyAreSaved reads files as programs and people write them. Each has the
// fields and bodies of the clean one.
func TestFilesAsTheyAreSaved(t *testing.T) {
	for _, tc := range []struct {
		format Format
		text   string
		want   string // messages as the fields and the body, one a line
	}{
		{CSV, "gate;wait\r\nB4;12\r\n", `{"gate":"B4","wait":"12"}`},
		{CSV, "gate\twait\nB4\t1,5\n", `{"gate":"B4","wait":"1,5"}`},
		{CSV, "gate|wait\nB4|12\n", `{"gate":"B4","wait":"12"}`},
		{CSV, "sep=;\r\ngate;wait\r\nB4;1,5\r\n", `{"gate":"B4","wait":"1,5"}`},
		{CSV, "\"sep=|\"\na,b|c\n1|2\n", `{"a,b":"1","c":"2"}`},
		{CSV, "gate;wait:double\nB4;12,5\nB5;0,125\nB6;-3\n", `{"gate":"B4","wait":12.5} {"gate":"B5","wait":0.125} {"gate":"B6","wait":-3.0}`},
		{CSV, "a;b,c\n1,2\n", `{"a;b":"1","c":"2"}`},
		{CSV, "a,b\n1;2,3\n", `{"a":"1;2","b":"3"}`},
		{CSV, "gate,wait\rB4,12\rB5,3\r", `{"gate":"B4","wait":"12"} {"gate":"B5","wait":"3"}`},
		{CSV, "gate,wait\r\r\nB4,12\r\r\nB5,3\nB6,4\r\n", `{"gate":"B4","wait":"12"} {"gate":"B5","wait":"3"} {"gate":"B6","wait":"4"}`},
		{CSV, "\r\n,,\r\ngate,wait,,\r\n,,,\r\nB4,12,,\r\n,,,,,\r\n", `{"gate":"B4","wait":"12"}`},
		{CSV, wide("gate;name\r\nB4;Zürich\r\n"), `{"gate":"B4","name":"Zürich"}`},
		{CSV, "\ufeffgate,_body\nB4,x\n\ufeffB5,y\n", `{"gate":"B4"}x {"gate":"B5"}y`},
		{CSV, " gate , wait : Int \nB4, 12\nB5,7.0\n", `{"gate":"B4","wait":12} {"gate":"B5","wait":7}`},
		{CSV, "n:BIGINT,r:Double,b:boolean,t:timestamp,s:varchar,x:y\n1,2,YES,2026-03-04 10:00:00+01,3,z\n",
			`{"n":1,"r":2.0,"b":true,"t":{"_time":"2026-03-04T09:00:00Z"},"s":"3","x:y":"z"}`},
		{CSV, "b:bool\nTRUE\nno\nFALSCH\n1\n", `{"b":true} {"b":false} {"b":false} {"b":true}`},
		{CSV, "_id , _BODY ,a\n7,x,\n", `{}x`},
		{CSV, "gate, wait:int, _body\nB4, 12, \"a, b\"\nB5,\u22123, c\n", `{"gate":"B4","wait":12}a, b {"gate":"B5","wait":-3}c`},
		{CSV, "gate,wait\nB4,12\ngate,wait\r\nB5,3\n", `{"gate":"B4","wait":"12"} {"gate":"B5","wait":"3"}`},
		{CSV, "a\n\"\"\n", `{}`},
		{CSV, "item\tnote\n12\" pizza\thot\nsalad\t5'11\"\n", `{"item":"12\" pizza","note":"hot"} {"item":"salad","note":"5'11\""}`},
		{CSV, "size\";b\nsay \"hi\";\"x\"\"\n;y\"\n", `{"size\"":"say \"hi\"","b":"x\"\n;y"}`},
		{CSV, "a:float64,n:int64\n\"1,234.75\",\"1,200\"\n1.125,\"-1,000,000\"\n", `{"a":1234.75,"n":1200} {"a":1.125,"n":-1000000}`},
		{CSV, "a;n:float64\nx;1.5\ny;2,5\nz;0.125\n", `{"a":"x","n":1.5} {"a":"y","n":2.5} {"a":"z","n":0.125}`},
		{JSONLines, `{"body": {"_id": [1, null]}, "fields":{"a":1}}` + "\n" + `{"body":7}`, `{"a":1}{"_id": [1, null]} {}7`},
		{Lines, "\ufeff{\"_id\":1}\r\n\r\n[1,\"a\"]", `{}{"_id":1} {}[1,"a"]`},
		{JSONLines, "{\"body\":\"a\"}\r{\"body\":\"b\"}\r\r\n\r\n{\"body\":\"c\"}", `{}a {}b {}c`},
		{JSONLines, wide("{\"body\":\"é\"}\r\n"), `{}é`},
		{JSONLines, `{"id":7,"stamp":"x","count":0,"typed":{"s":{"_bytes":"AAEC"}},"fields":{"s":"AAEC"},"headers":{},"body":""}`, `{"s":{"_bytes":"AAEC"}}`},
		{Objects, "\ufeff{\"id\":1,\"store\":\"Basel\"}\r\n", `{"id":1,"store":"Basel"}`},
	} {
		got, err := read(tc.format, []byte(tc.text))
		var texts []string
		for _, m := range got {
			texts = append(texts, string(m.AppendTyped(nil))+string(m.Body))
		}
		if have := strings.Join(texts, " "); err != nil || have != tc.want {
			t.Errorf("%s %q: %s, %v; want %s", tc.format, tc.text, have, err, tc.want)
		}
	}
}

// TestFilesThatNeedTheirUser refuses ambiguous files, and says why they are ambiguous.
func TestFilesThatNeedTheirUser(t *testing.T) {
	for _, tc := range []struct {
		format Format
		text   string
		line   int
		try    Remedy
		says   string
	}{
		{CSV, "Gates,,\r\ngate,wait,name\r\n", 2, TryNothing, "if that line is a title, remove it"},
		{CSV, "Gates\ngate,wait\nB4,12\n", 2, TryNothing, "if that line is a title, remove it"},
		{CSV, "Gates\nof today\ngate,wait\n", 3, TryNothing, "if that line is a title, remove it"},
		{CSV, "gate,wait\nB4,12\nA1,3\n(2 rows)\n", 4, TryNothing, "(2 rows) is the footer of psql"},
		{CSV, "gate,wait\nB4,12\nA1,3\n(2 Zeilen)\n", 4, TryNothing, "remove it if it is a footer"},
		{CSV, " gate | wait \n------+------\n B4   |   12\n(1 row)\n", 1, TryNothing, "psql --csv"},
		{CSV, "gate,name\nB4,Ann\nA1,Lee, Bob\n", 3, TryNothing, "put a cell that contains ',' in quotes"},
		{CSV, ",gate\n0,B4\n", 2, TryNothing, `column 1 has no name in line 1, and "0" is in it`},
		{CSV, "name;price, net\nx;12,5\n", 1, TrySeparator, "may be separated by any of"},
		{CSV, "gate;wait\nB4\n", 1, TrySeparator, "not in the row below"},
		{CSV, "_id,name\n65f0,Anna\n", 1, TryNothing, `column "_id"`},
		{CSV, "wait:flaot\n1\n", 1, TryNothing, "is it wait:float64?"},
		{CSV, "wait:json\n1\n", 1, TryNothing, "_fields"},
		{CSV, "a;n:int64\nx;1,000\n", 2, TryNothing, "no whole number"},
		{CSV, "a,n:float64\nx,\"12,34.5\"\n", 2, TryNothing, "whether the comma is before a fraction"},
		{CSV, "wait:float64\n\"1,234\"\n", 2, TryNothing, "whether the comma is before a fraction"},
		{CSV, "n:int64\n9223372036854775808\n", 2, TryNothing, "NAME:string"},
		{CSV, "at:time\n03/04/2026\n", 2, TryNothing, "which number is the day"},
		{CSV, "a,_body\nx,Gr\xfc\xdfe\n", 2, TryNothing, "save the file as UTF-8"},
		{CSV, "a,wait\nx,Gr\xfc\xdfe\n", 2, TryNothing, "save the file as UTF-8"},
		{CSV, "{\"a\":1,\"b\":2}\n", 1, TryJSONLines, "this is JSON"},
		{CSV, "PK\x03\x04\x14\x00\x08\x00", 1, TryNothing, "not UTF-8 text"},
		{JSONLines, "\x1f\x8b\x08\x00", 1, TryNothing, "not UTF-8 text"},
		{JSONLines, "gate,wait\n", 1, TryCSV, "expected '{'"},
		{JSONLines, "[\n{}\n]\n", 1, TryNothing, "jq -c '.[]'"},
		{Objects, "{\n  \"a\": 1\n}\n", 1, TryNothing, "jq -c '.'"},
		{JSONLines, "{\"store\":\"Basel\",\"id\":17,\"count\":0}\n", 1, TryObjects, "would be lost"},
		{JSONLines, "{\"gate\":\"B4\"}\n", 1, TryObjects, "no such member"},
		{Objects, "{\"a\":\"Gr\xfc\xdfe\"}\n", 1, TryNothing, "save the file as UTF-8"},
		{Objects, "{\"id\":18446744073709551615}\n", 1, TryLines, "write it as a string"},
		{Objects, `{"_id":{"$oid":"65f0"}}`, 1, TryLines, "_id"},
		{JSONLines, `{"__typename":"A"}`, 1, TryLines, "no such member"},
		{Objects, `{"a":[1,"x"]}`, 1, TryLines, "of one kind"},
		{Objects, `[1,2]`, 1, TryLines, "jq -c '.[]'"},
		{Objects, `42`, 1, TryLines, "expected '{'"},
		{JSONLines, "{\"body\": {\n", 1, TryNothing, "jq -c '.'"},
		{JSONLines, `{"body_base64":"eA==","body":{}}`, 1, TryNothing, "both"},
		{CSV, "item;price:float64\r\nsofa;1.249\r\nlamp;12,5\r\n", 3, TryNothing, "the point of 1.249 in line 2 may separate thousands"},
		{CSV, "item;price:float64\nlamp;12,5\nrug;7\nsofa;-21.249\n", 4, TryNothing, "12,5 in line 2 has a decimal comma"},
	} {
		_, err := read(tc.format, []byte(tc.text))
		var at *Error
		if !errors.As(err, &at) || at.Line != tc.line || at.Try != tc.try || !strings.Contains(at.Error(), tc.says) {
			t.Errorf("%s %q: %v; want line %d, remedy %d, %q", tc.format, tc.text, err, tc.line, tc.try, tc.says)
		}
	}
}

func TestFilesWithDoubts(t *testing.T) {
	for text, want := range map[string]string{
		"LAS,12,B4\nZRH,3,A1\n":           `line 1 names the columns and is not a message, but the name "12"`,
		"\nLAS;2026-03-04 10:00\n":        "line 2 names the columns",
		"gate\nB4\nA1\n(2 rows)\n":        "line 4 is read as a row, but (2 rows) looks like the footer of psql",
		"note\n(2 rows)\n\"(3 rows)\"\n":  "",
		"a1,2b,2026:int\nx,y,1\n":         "",
		"a;n:float\nx;15\ny;1.249\n":      `line 3: column "n:float": the point of 1.249 is read as the decimal sign`,
		"a;n:float\nx;47.376\ny;8.5417\n": "",
		"a,n:float\nx,1.249\n":            "",
	} {
		r := NewReader(strings.NewReader(text), CSV)
		var err error
		for err == nil {
			_, err = r.Next()
		}
		if got := r.Warnings(); err != io.EOF || len(got) != min(len(want), 1) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("%q: %v, %q; want %q", text, err, got, want)
		}
	}
}

// TestCSVAgreesWithTheStandardLibrary reads tables of random cells with both.
func TestCSVAgreesWithTheStandardLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		separator := rapid.SampledFrom([]byte(separators)).Draw(t, "separator")
		lineEnd := rapid.SampledFrom([]string{"\n", "\r\n"})
		width := rapid.IntRange(2, 5).Draw(t, "width")
		content := rapid.StringOf(rapid.SampledFrom([]rune("ab ,;|\t\"\n'=é😀")))
		var text strings.Builder
		row := func(cell func(i int) string) {
			for i := range width {
				if i > 0 {
					text.WriteByte(separator)
				}
				c := cell(i)
				if strings.ContainsAny(c, separators+"\"\n") || c == "" || rapid.Bool().Draw(t, "quoted") {
					c = `"` + strings.ReplaceAll(c, `"`, `""`) + `"`
				}
				text.WriteString(c)
			}
			text.WriteString(lineEnd.Draw(t, "line end"))
		}
		row(func(i int) string { return fmt.Sprint("n", i) })
		for range rapid.IntRange(0, 5).Draw(t, "rows") {
			row(func(int) string { return content.Draw(t, "cell") })
		}
		std := csv.NewReader(strings.NewReader(text.String()))
		std.Comma = rune(separator)
		names, err := std.Read()
		if err != nil {
			t.Fatal(err)
		}
		r := NewReader(strings.NewReader(text.String()), CSV)
		r.SetDialect(Dialect{Quotes: QuotesEnclose})
		for {
			want, ended := std.Read()
			got, err := r.Next()
			if ended == io.EOF && err == io.EOF {
				return
			}
			if ended != nil || err != nil {
				t.Fatalf("%q: %v, and %v", text.String(), err, ended)
			}
			expected := &message.Message{}
			for i, cell := range want {
				if cell != "" {
					expected.SetString(names[i], cell)
				}
			}
			if !got.Equal(expected) {
				t.Fatalf("%q: %s, want %s", text.String(), got.AppendTyped(nil), expected.AppendTyped(nil))
			}
		}
	})
}

func TestForSpreadsheet(t *testing.T) {
	var out bytes.Buffer
	w := NewWriter(&out, CSV)
	w.ForSpreadsheet()
	for _, body := range []string{"=1+1", "-2", "+3", "@x", "\tx", "\rx", "a=b"} {
		if err := w.Write(&Record{Message: &message.Message{Body: []byte(body)}}); err != nil {
			t.Fatal(err)
		}
	}
	ms, err := read(CSV, out.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"'=1+1", "'-2", "'+3", "'@x", "'\tx", "'\rx", "a=b"} {
		if got := string(ms[i].Body); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if !strings.HasPrefix(out.String(), "\ufeff_store,") {
		t.Errorf("it begins with %.20q", out.String())
	}
}

func TestForSpreadsheetWithAnotherSeparator(t *testing.T) {
	for text, want := range map[string]string{
		"a;=2+2;b":   "a;'=2+2;b",
		"a\t@x\n+1":  "a\t'@x\n'+1",
		`a; "=2+2"`:  `a; "'=2+2"`,
		" =1":        " '=1",
		"＝1":         "'＝1",
		"a;b=c, -1;": "a;b=c, -1;",
	} {
		var out bytes.Buffer
		w := NewWriter(&out, CSV)
		w.ForSpreadsheet()
		m := &message.Message{Body: []byte(text), Key: text, Headers: []message.Header{{Name: "h", Value: "a;=1"}}}
		if err := w.Write(&Record{Message: m}); err != nil {
			t.Fatal(err)
		}
		ms, err := read(CSV, out.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if got := ms[0]; string(got.Body) != want || got.Key != want || got.Headers[0].Value != "a;'=1" {
			t.Errorf("%q: the body is %q, the key %q, and the headers are %q; want %q", text, got.Body, got.Key, got.Headers, want)
		}
	}
}
