package usertext

import "strings"

// OneLineList returns a list with commas for a list that may have line breaks, as "$(cat machines.txt)" has.
// A line break separates entries, as a comma does. Empty lines, and spaces and commas beside a line break, do not count.
// As in CSV, a line break between double quotes is a part of its entry. A text without line breaks stays as it is.
func OneLineList(text string) string {
	if !strings.ContainsAny(text, "\r\n") {
		return text
	}
	var lines []string
	begin, quoted := 0, false
	for i := 0; i <= len(text); i++ {
		switch {
		case i == len(text), !quoted && text[i] == '\n':
			if line := strings.Trim(text[begin:i], ", \t\r"); line != "" {
				lines = append(lines, line)
			}
			begin = i + 1
		case text[i] == '"':
			quoted = !quoted
		}
	}
	return strings.Join(lines, ",")
}
