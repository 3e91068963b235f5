//go:build unix

package manual

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/docpage"
)

// checkout is the root of the repository.
const checkout = "../.."

// page is a page for users.
type page struct {
	name   string // its path in the repository
	blocks []block
}

// block is a fenced block of a page.
type block struct {
	line int // of its first line of text
	lang string
	text string
}

// readPages returns the README and the pages in docs.
func readPages(t *testing.T) []page {
	t.Helper()
	texts, err := docpage.Pages(checkout)
	if err != nil {
		t.Fatal(err)
	}
	var pages []page
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		pages = append(pages, page{name, readBlocks(texts[name])})
	}
	return pages
}

func readBlocks(text string) []block {
	var blocks []block
	open, n := false, 0
	for line := range strings.Lines(text) {
		n++
		lang, fence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case fence && !open:
			blocks = append(blocks, block{line: n + 1, lang: lang})
			open = true
		case fence:
			open = false
		case open:
			blocks[len(blocks)-1].text += line
		}
	}
	return blocks
}

// comment is the end of a line that a shell ignores.
var comment = regexp.MustCompile(`(^|\s+)#.*`)

// continuation joins two lines of a command.
var continuation = regexp.MustCompile(` *\\\n *`)

// prompt begins a command in a block of language console. It may name a machine.
var prompt = regexp.MustCompile(`^\w*\$ `)

// commands returns the commands of a block of language sh or console, without prompts and comments.
func (b block) commands() []string {
	var commands []string
	for line := range strings.Lines(continuation.ReplaceAllString(b.text, " ")) {
		line = strings.TrimSpace(comment.ReplaceAllString(strings.TrimSuffix(line, "\n"), ""))
		if b.lang == "sh" && line != "" || b.lang == "console" && prompt.MatchString(line) {
			commands = append(commands, prompt.ReplaceAllString(line, ""))
		}
	}
	return commands
}
