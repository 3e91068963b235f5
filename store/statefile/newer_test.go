package statefile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"
)

// atLevel writes a state with a level. Before that, change may alter its manifest and its records.
func atLevel(t *testing.T, level uint32, change func(*Manifest, Record)) []byte {
	t.Helper()
	records := goldenState(t)
	m, _, err := Verify(bytes.NewReader(save(t, records)), nil)
	if err != nil {
		t.Fatal(err)
	}
	m.Level = level
	for _, r := range records {
		change(m, r)
	}
	var out bytes.Buffer
	w, err := NewWriter(&out, m)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		_ = w.Put(r) // Close returns the error
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func wantCode(t *testing.T, what string, file []byte, code Code) {
	t.Helper()
	_, _, err := Verify(bytes.NewReader(file), nil)
	if !errors.Is(err, code) || strings.HasSuffix(err.Error(), "upgrade this program") != (code == Newer) {
		t.Errorf("%s: %v, want %v", what, err, code)
	}
}

func TestUnknownFormOfLaterLevelIsNewer(t *testing.T) {
	for name, change := range map[string]func(*Manifest, Record){
		"a record that does not decode": func(_ *Manifest, r Record) {
			if s, ok := r.(*Session); ok && len(s.Outcomes) > 0 {
				s.Outcomes[0].Posts = "new"
			}
		},
		"a kind of durable": func(_ *Manifest, r Record) {
			if d, ok := r.(*Durable); ok {
				d.Kind = 200
			}
		},
		"an operator of a matcher": func(_ *Manifest, r Record) {
			if d, ok := r.(*Durable); ok {
				d.Matcher = `{"a":{"rhymes":"b"}}`
			}
		},
		"another hash": func(m *Manifest, _ Record) { m.StateHash = "new" },
	} {
		wantCode(t, name+" at a known level", atLevel(t, newestLevel, change), Altered)
		file := atLevel(t, newestLevel+1, change)
		wantCode(t, name, file, Newer)
		wantCode(t, name+", cut off", file[:len(file)-1], Truncated)
		file[len(file)-1] ^= 1
		wantCode(t, name+", damaged", file, Altered)
	}
}

func TestBatchOfLaterFormatIsNewer(t *testing.T) {
	wantCode(t, "version 2", atLevel(t, newestLevel, func(_ *Manifest, r Record) {
		if b, ok := r.(*Batch); ok {
			b.Bytes[0] = 2
		}
	}), Newer)
}

func TestManifestOfLaterLevelIsNewer(t *testing.T) {
	for manifest, code := range map[string]Code{`{"epoch":"a","level":1000}`: Newer, `{"epoch":"a","level":1}`: Altered} {
		out := bytes.NewBuffer(save(t, nil)[:headerLen])
		w := &Writer{out: out, sum: sha256.New(), section: SectionManifest, content: []byte(manifest), records: 1}
		w.flush()
		wantCode(t, manifest, out.Bytes(), code)
	}
}

func TestLaterLevelIsReadAndChecked(t *testing.T) {
	file := atLevel(t, newestLevel+1, func(*Manifest, Record) {})
	if _, _, err := Verify(bytes.NewReader(file), nil); err != nil {
		t.Fatalf("all forms are known: %v", err)
	}
	for at := headerLen; at < len(file); at++ {
		file[at] ^= 1
		wantCode(t, "a changed bit", file, Altered)
		file[at] ^= 1
	}
	pieces := cut(file)
	for i := 2; i < len(pieces)-1; i++ {
		wantCode(t, "a lost block", slices.Concat(slices.Concat(pieces[:i], pieces[i+1:])...), Altered)
		wantCode(t, "a repeated block", slices.Concat(slices.Concat(pieces[:i+1], pieces[i:])...), Altered)
	}
}
