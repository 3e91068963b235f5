package realm_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/perdure/perdure/realm"
)

// typed is a definition with a description and a few values for each test to fill in.
func typed(description, values string) string {
	return "realm: shop\nclusters:\n  - name: main # the only one\n    services:\n" +
		"      - name: main-1\n        description: " + description + "\n        server: s1\n" + values
}

// read reads a definition as a user saved it. It checks that Parse reads the same
// definition from the document to store, because servers of every version read stored
// documents with Parse.
func read(t *testing.T, saved string) (*realm.Realm, string) {
	t.Helper()
	r, document, err := realm.Read("f.yaml", []byte(saved))
	if err != nil {
		t.Fatalf("%q: %v", saved, err)
	}
	stored, err := realm.Parse("stored", document)
	if err != nil {
		t.Fatalf("%q: the document to store: %v\n%s", saved, err, document)
	}
	a, errA := realm.Marshal(r)
	b, errB := realm.Marshal(stored)
	if errA != nil || errB != nil || !bytes.Equal(a, b) {
		t.Errorf("%q: the document to store means\n%s, not\n%s", saved, b, a)
	}
	return r, string(document)
}

func TestReadNumbersAsDecimal(t *testing.T) {
	r, document := read(t, typed("x", "    backup: {every: 1h, keep: 024} # a day\n"+
		"    stores: [{name: a, message_limit: 010000, dynamic_durable_limit: 08, byte_limit: 010000}, {name: b, message_limit: 0x10, byte_limit: 00, dynamic_durable_limit: '0123'}]\n"))
	c := r.Clusters[0]
	if a, b := c.Stores[0], c.Stores[1]; c.Backup.Keep != 24 || a.MessageLimit != 10000 || a.DynamicDurableLimit != 8 || a.ByteLimit != 10000 || b.MessageLimit != 16 || b.DynamicDurableLimit != 123 {
		t.Errorf("read as %+v", c)
	}
	if !strings.Contains(document, "keep: 24} # a day") {
		t.Errorf("the document to store has lost its comments:\n%s", document)
	}
}

// Programs write numbers as text, and everything into one line.
func TestReadOneLine(t *testing.T) {
	r, document := read(t, `{"realm": "Zürich", "clusters": [{"name": "a", "backup": {"every": "1 d", "keep": "024"}, "services": [{"name": "a1", "server": "s1", "weight": 03}]}]}`)
	if c := r.Clusters[0]; c.Backup != (realm.Backup{Every: 24 * time.Hour, Keep: 24}) || c.Services[0].Weight != 3 {
		t.Errorf("read as %+v", c)
	}
	if want := `{"realm": "Zürich", "clusters": [{"name": "a", "backup": {"every": "24h0m0s", "keep": 24}, "services": [{"name": "a1", "server": "s1", "weight": 3}]}]}`; document != want {
		t.Errorf("stored as %s", document)
	}
}

func TestReadTimesAndSizesAsTyped(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"5 s": 5 * time.Second, `"10 s"`: 10 * time.Second, "5\u00a0s": 5 * time.Second, "5 seconds": 5 * time.Second,
		"4000 ms": 4 * time.Second, "7S": 7 * time.Second, "0.1 min": 6 * time.Second, "5s": 5 * time.Second,
	} {
		r, document := read(t, typed("x", "    client_timeout: "+text+"\n    backup: {every: 1.5d}\n    stores: [{name: a, byte_limit: 64 KiB, max_message_size: ' 1 MB '}]\n"))
		c := r.Clusters[0]
		if c.Tuning.ClientTimeout != want || c.Backup.Every != 36*time.Hour || c.Stores[0].ByteLimit != 65536 || c.Stores[0].MaxMessageSize != 1e6 {
			t.Errorf("%s: read as %+v", text, c)
		}
		if !strings.Contains(document, "# the only one") {
			t.Errorf("%s: the document to store has lost its comments:\n%s", text, document)
		}
	}
	for _, text := range []string{"5", "5 M", "5 weeks", "1,5 s", "s", "5 s 3", "-1 s"} {
		if _, _, err := realm.Read("f", []byte(typed("x", "    client_timeout: "+text+"\n"))); err == nil || !strings.Contains(err.Error(), "client_timeout: ") {
			t.Errorf("%q: %v, want an error", text, err)
		}
	}
}

func TestReadKeepsTabsAndLines(t *testing.T) {
	for text, want := range map[string]string{
		"rack\t12":                        "rack\t12",
		"\track\t12\t# cellar\tleft":      "rack\t12",
		"\"rack\t12\"":                    "rack\t12",
		"\"\track\\\"\t12\t\"":            "\track\"\t12\t",
		"\"rack:\t12, a\t# b\"\t":         "rack:\t12, a\t# b",
		"'rack''s\t12'":                   "rack's\t12",
		"\"rack\\\t12\"":                  "rack\t12",
		"\"rack\\\\\t12\"":                "rack\\\t12",
		"rack \t\n          12":           "rack 12",
		"\"the one \t\n          \t in\"": "the one in",
		"|\n          a\tb":               "a\tb\n",
		"\"a\n\n          b\"":            "a\nb",
		"it's \"5\t6\"":                   "it's \"5\t6\"",
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			r, document := read(t, strings.ReplaceAll(typed(text, "    stores: [{name: \"a\tb\"}]\n"), "\n", end))
			if !strings.Contains(document, "# the only one") {
				t.Errorf("%q: the document to store has lost its comments:\n%s", text, document)
			}
			c := r.Clusters[0]
			if got := c.Services[0].Description; got != want || c.Services[0].Server != "s1" || c.Stores[0].Name != "a\tb" {
				t.Errorf("%q with lines that end in %q: %q, want %q; %+v", text, end, got, want, c)
			}
		}
	}
}

func TestReadEncodings(t *testing.T) {
	text := typed("Zürich 🦊", "")
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for name, saved := range map[string]string{"plain": text, "mark": "\ufeff" + text, "UTF-16": string(wide)} {
		if r, _ := read(t, saved); r.Name != "shop" || r.Clusters[0].Services[0].Description != "Zürich 🦊" {
			t.Errorf("%s: %+v", name, r)
		}
	}
	for saved, want := range map[string]string{
		"realm: a\nclusters: # f\xfcr\n": "f:2:14: document: is not UTF-8 text; save the file as UTF-8",
		"realm: a\nclusters:\u00a0[]\n":  "f:2:10: document: has a character here that only looks like a space (U+00A0); type a space",
	} {
		_, _, err := realm.Read("f", []byte(saved))
		var problems *realm.Problems
		if !errors.As(err, &problems) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", saved, err, want)
		}
	}
}

func TestReadWarnsOfWhatIsHardlyMeant(t *testing.T) {
	for description, want := range map[string]string{`" cellar "`: `write "cellar"`, "cellar": "", "|\n          cellar": "", `" "`: ""} {
		r, _ := read(t, typed(description, ""))
		if w := r.Warnings(); want == "" && len(w) > 0 || want != "" && (len(w) != 1 || !strings.Contains(w[0].Message, want)) {
			t.Errorf("%s: %v, want %s", description, w, want)
		}
	}
	r, _ := read(t, typed("“cellar”", ""))
	if w := r.Warnings(); len(w) != 1 || !strings.Contains(w[0].String(), `f.yaml:6:22: clusters[0].services[0].description: warning: the quotes of “cellar” are part of the text`) || !strings.Contains(w[0].Message, `write "cellar"`) {
		t.Errorf("%v", w)
	}
}

// Documents that are the same to Parse are stored as they are.
func TestReadKeepsTheDocument(t *testing.T) {
	for _, saved := range []string{typed("x", ""), "\ufeff" + typed("x", ""), strings.ReplaceAll(typed("x", ""), "\n", "\r\n"), typed("x\t# a tab", "")} {
		if _, document := read(t, saved); document != saved {
			t.Errorf("%q is stored as %q", saved, document)
		}
	}
}

// A document that an older version stored keeps its meaning, even if it is applied
// again.
func TestStoredDocumentsKeepTheirMeaning(t *testing.T) {
	old := []byte(typed("rack\t12", "    backup: {every: 1h, keep: 024}\n    stores: [{name: a, message_limit: 010000}]\n"))
	for name, document := range map[string][]byte{"stored": old, "portable": realm.Portable(old)} {
		r, err := realm.Parse("f", document)
		if err != nil {
			t.Fatal(err)
		}
		c := r.Clusters[0]
		if c.Backup.Keep != 20 || c.Stores[0].MessageLimit != 4096 || c.Services[0].Description != "rack12" {
			t.Errorf("%s: %+v", name, c)
		}
	}
	r, document := read(t, string(realm.Portable(old)))
	if r.Clusters[0].Backup.Keep != 20 || document != string(realm.Portable(old)) {
		t.Errorf("applied again: %+v\n%s", r, document)
	}
	if same := []byte(typed("x", "")); string(realm.Portable(same)) != string(same) {
		t.Error("a document that is the same to all is changed")
	}
}

// For every accepted document, all versions read the same definition from the document
// to store.
func FuzzRead(f *testing.F) {
	for _, s := range []string{
		typed("\"a\tb\"", "    backup: {every: 1 d, keep: 010}\n"), "realm: a\tb", "realm: 'a\t'\r\nclusters:\t[]", "{\"realm\":\t\"a\tb\"}",
		"\xff\xfer\x00e\x00", "realm: \"a\\\\\tb\r\n  c\"", "realm: |\n a\tb", "\t\"", "realm: 08",
		typed("x", "    stores: [{name: a, endpoint: true}] # a\nendpoints: [{name: e, store: a, templates: usual}]\n"),
		typed("x", "    stores: # a\n      name: a # b\n      durables: {name: d, type: shared, backoff: 1s}\n"),
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, document, err := realm.Read("f", data)
		if err != nil {
			var problems *realm.Problems
			if !errors.As(err, &problems) || r != nil || document != nil {
				t.Fatalf("%v, %q, %v", r, document, err)
			}
			return
		}
		stored, err := realm.Parse("stored", document)
		if err != nil || len(realm.Diff(r, stored)) > 0 || len(realm.Diff(stored, r)) > 0 {
			t.Fatalf("%q is stored as %q: %v", data, document, err)
		}
	})
}
