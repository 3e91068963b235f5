package portable_test

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

func flight() *message.Message {
	return new(message.Message).SetString("origin", "LAS").SetInt("gate", -7).SetString("topic", "a.b").
		SetString("none", "").SetString("star", "*").SetFloat("load", 0.5).SetSubject("old")
}

func TestSubjectTemplate(t *testing.T) {
	for text, want := range map[string]string{
		"flights":                  "=flights",
		"flights.{origin}.g{gate}": "=flights.LAS.g-7",
		"{origin}{origin}":         "=LASLAS",
		"new.{subject}":            "=new.old",
		"x.{topic...}":             "=x.a.b",
		"{{{origin}}}":             "={LAS}",
		"x.{topic}":                "write {topic...}",
		"x.{missing}":              `needs the field "missing"`,
		"x.{load}":                 "of type float64",
		"x.{none}":                 "bad subject",
		"x.{star}":                 "bad subject",
		"x.*":                      "bad subject",
		"x..{origin}":              "bad subject",
		"":                         "bad subject",
		"x.{origin":                "brace without a field",
		"x.origin}":                "brace without a field",
		"x.{}":                     "brace without a field",
		"x.{a{b}":                  "brace without a field",
	} {
		m := flight()
		template, err := portable.ParseSubjectTemplate(text)
		if err == nil {
			err = template.Apply(m)
		}
		if subject, valid := strings.CutPrefix(want, "="); valid && (err != nil || m.Subject() != subject) || !valid && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v; want %s", text, m.Subject(), err, want)
		}
	}
}

func FuzzSubjectTemplate(f *testing.F) {
	f.Add("flights.{origin}.{{{gate}}}.{topic...}")
	f.Fuzz(func(t *testing.T, text string) {
		template, err := portable.ParseSubjectTemplate(text)
		if err != nil {
			return
		}
		m := flight()
		err = template.Apply(m)
		if fixed, ok := template.Fixed(); ok && (err != nil || fixed != m.Subject()) || err == nil && message.ValidSubject(m.Subject()) != nil {
			t.Errorf("%q gives %q, %v", text, m.Subject(), err)
		}
	})
}
