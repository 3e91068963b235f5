package opscmd

import (
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
)

// leastText is the least room for text beside a head. With less, the text begins on its own line.
const leastText = 24

// wrapped returns head and text as lines of at most width columns. Later lines begin below the text.
// A longer word stays whole, so that it can be copied. Width 0 gives one line. Characters of the text
// that would act on a terminal are escaped.
func wrapped(head, text string, width int) string {
	text = usertext.Shown(text)
	if width == 0 {
		return head + text + "\n"
	}
	var out strings.Builder
	indent := utf8.RuneCountInString(head)
	if width-indent < leastText {
		head, indent = strings.TrimRight(head, " ")+"\n    ", 4
	}
	out.WriteString(head)
	at := indent
	for word := range strings.FieldsSeq(text) {
		n := utf8.RuneCountInString(word)
		switch {
		case at == indent:
		case at+1+n > width:
			out.WriteString("\n" + strings.Repeat(" ", indent))
			at = indent
		default:
			out.WriteByte(' ')
			at++
		}
		out.WriteString(word)
		at += n
	}
	return out.String() + "\n"
}
