package docpage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// folders are those of the manual, below docs.
var folders = []string{"start", "develop", "rabbitmq", "operate", "reference"}

// Pages returns the text of the README and of all pages for users, by their path below the root of the repository.
func Pages(root string) (map[string]string, error) {
	names := []string{"README.md"}
	for _, folder := range folders {
		entries, err := os.ReadDir(filepath.Join(root, "docs", folder))
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if strings.HasSuffix(entry.Name(), ".md") {
				names = append(names, "docs/"+folder+"/"+entry.Name())
			}
		}
	}
	pages := map[string]string{}
	for _, name := range names {
		text, err := read(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		pages[name] = text
	}
	return pages, nil
}

// read returns the text of a page. Git may have given it the line ends of Windows.
func read(file string) (string, error) {
	text, err := os.ReadFile(file)
	return strings.ReplaceAll(string(text), "\r\n", "\n"), err
}

// Check returns an error unless the block of that name has the text. With update, it writes the text there instead.
func Check(file, name, text string, update bool) error {
	page, err := read(file)
	if err != nil {
		return err
	}
	begin, end := "<!-- generated: "+name+" -->\n", "<!-- end of generated -->"
	before, rest, _ := strings.Cut(page, begin)
	old, after, closed := strings.Cut(rest, end)
	if !closed || strings.Contains(old, "<!-- generated: ") {
		return fmt.Errorf("%s must have the line %s, and then %s", file, strings.TrimSpace(begin), end)
	}
	return CheckPage(file, before+begin+"\n"+text+"\n"+end+after, update)
}

// CheckPage is Check for a whole page.
func CheckPage(file, text string, update bool) error {
	if update {
		return os.WriteFile(file, []byte(text), 0o644)
	}
	page, err := read(file)
	if err == nil && page != text {
		return fmt.Errorf("%s differs from its source; change the source, and run make reference", file)
	}
	return err
}

// Table returns a table in Markdown. The first row has the headings.
func Table(rows ...[]string) string {
	var b strings.Builder
	for i, row := range rows {
		for _, cell := range row {
			b.WriteString(strings.TrimRight("| "+strings.ReplaceAll(cell, "|", `\|`), " ") + " ")
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// Names returns a list of words as code, with commas. A word that ends with ! is required, and so bold.
func Names(words string) string {
	var names []string
	for word := range strings.FieldsSeq(words) {
		name, required := strings.CutSuffix(word, "!")
		name = "`" + name + "`"
		if required {
			name = "**" + name + "**"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}
