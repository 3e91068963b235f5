package clustercmd

import (
	"bytes"
	"strings"
	"testing"
	"unicode"

	"github.com/perdure/perdure/store/statefile"
)

// The texts in an unverified manifest cannot act on the terminal.
func TestManifestIsShownSafely(t *testing.T) {
	const evil = "main\x1b]0;x\a\r\u009b2J\u202e\n"
	m := &statefile.Manifest{Cluster: evil, Summary: statefile.Summary{StateHash: evil, Stores: []statefile.StoreSummary{
		{Name: evil, Durables: []statefile.DurableSummary{{Name: evil, Kind: evil}}},
	}}}
	var out bytes.Buffer
	printManifest(&out, m)
	text := out.String()
	for _, c := range text {
		if c != '\n' && !unicode.IsPrint(c) {
			t.Fatalf("%q is in %q", c, text)
		}
	}
	if n := strings.Count(text, `\x1b]0;x\x07\r\u009b2J\u202e\n`); n != 6 { // a store's name is shown twice
		t.Errorf("it is shown %d times in %q", n, text)
	}
}
