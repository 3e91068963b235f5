package message

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// TestExampleOfTheProtocol pins the batch that api/perdure/v1/README.md takes apart. Each of its lines has
// bytes, and a comment after two spaces.
func TestExampleOfTheProtocol(t *testing.T) {
	page, err := os.ReadFile("../api/perdure/v1/README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### Example")
	_, block, _ := strings.Cut(section, "```")
	block, _, _ = strings.Cut(block, "```")
	var digits []string
	for line := range strings.Lines(block) {
		line, _, _ = strings.Cut(line, "  ")
		digits = append(digits, strings.Fields(line)...)
	}
	shown, err := hex.DecodeString(strings.Join(digits, ""))
	if err != nil {
		t.Fatal(err)
	}
	first := new(Message).SetString("item", "pizza").SetInt("count", 2).SetHeader("source", "shop")
	first.Body = []byte("hot")
	if built := encode(t, Options{}, first, &Message{Body: []byte("hi")}).Bytes(); !bytes.Equal(shown, built) {
		t.Errorf("the page shows\n%sand the builder writes\n%s", hex.Dump(shown), hex.Dump(built))
	}
}
