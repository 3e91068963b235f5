package main

import (
	"errors"
	"fmt"
	"html"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

const index = "docs/README.md"

// book is the source of the site.
type book struct {
	repository fs.FS
	tracked    []string          // the files that Git knows
	files      map[string]string // by their path in the site
	broken     []error           // links that lead to no file
}

// collect returns the README, and all that its links reach.
func collect(repository fs.FS, tracked []string) (*book, error) {
	b := &book{repository: repository, tracked: tracked, files: map[string]string{}}
	_, err := b.add("README.md")
	return b, errors.Join(append(b.broken, err)...)
}

// add puts a file or folder into the book. It returns what a link must append to the name.
func (b *book) add(name string) (suffix string, err error) {
	info, err := fs.Stat(b.repository, name)
	if err != nil {
		return "", err
	}
	read := b.text
	switch {
	case info.IsDir():
		suffix, read = "/index.html", b.list
	case path.Ext(name) == ".md":
		read = b.page
	case !slices.Contains([]string{".png", ".svg"}, path.Ext(name)):
		suffix = ".txt" // a browser would download the file
	}
	if _, added := b.files[name+suffix]; !added {
		b.files[name+suffix] = "" // pages link to each other
		text, err := read(name)
		b.files[name+suffix] = text
		return suffix, err
	}
	return suffix, nil
}

func (b *book) text(name string) (string, error) {
	text, err := fs.ReadFile(b.repository, name)
	return string(text), err
}

// codeOrLink finds code, which stays as it is, or the target of a link within the repository.
var codeOrLink = regexp.MustCompile("(?s:```.*?```)|`[^`\n]*`|\\]\\([^\\s:#)]+[#)]")

// page returns a page with the links of the site.
func (b *book) page(name string) (string, error) {
	text, err := b.text(name)
	text = codeOrLink.ReplaceAllStringFunc(text, func(found string) string {
		if found[0] == '`' {
			return found
		}
		target, end := strings.TrimSuffix(found[2:len(found)-1], "/"), found[len(found)-1:]
		suffix, err := b.add(path.Join(path.Dir(name), target))
		if err != nil {
			b.broken = append(b.broken, fmt.Errorf("%s: %w", name, err))
		}
		return "](" + target + suffix + end
	})
	return text, err
}

// tracks reports whether Git knows a file, or any file in a folder.
func (b *book) tracks(name string) bool {
	return slices.ContainsFunc(b.tracked, func(file string) bool { return file == name || strings.HasPrefix(file, name+"/") })
}

// list returns a page with a link to each tracked file of a folder. Other files may be secrets.
func (b *book) list(dir string) (string, error) {
	entries, err := fs.ReadDir(b.repository, dir)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("<!doctype html>\n<meta charset=utf-8>\n<title>%[1]s</title>\n<h1>%[1]s</h1>\n", html.EscapeString(dir))
	for _, entry := range entries {
		name := entry.Name()
		if name[0] == '.' || name == "testdata" || !b.tracks(path.Join(dir, name)) {
			continue
		}
		suffix, err := b.add(path.Join(dir, name))
		if err != nil {
			return "", err
		}
		target := name + suffix
		if page, ok := strings.CutSuffix(target, ".md"); ok {
			target = page + ".html"
		}
		text += fmt.Sprintf("<p><a href=\"./%s\">%s</a>\n", html.EscapeString(target), html.EscapeString(name))
	}
	return text, nil
}

var (
	entry = regexp.MustCompile(`^\* \[([^]]+)\]\(([^#)]+\.md)\)`)
	title = regexp.MustCompile(`(?m)^# (.*)`)
)

// contents returns mdBook's SUMMARY.md, and the pages in it that are not part of the manual.
func (b *book) contents() (summary string, others []string) {
	summary = "[Perdure](README.md)\n[The manual](" + index + ")\n"
	listed := []string{"README.md", index}
	manual, _, _ := strings.Cut(b.files[index], "\n## Internals")
	for line := range strings.Lines(manual) {
		if part, ok := strings.CutPrefix(line, "## "); ok {
			summary += "\n# " + part + "\n"
		} else if m := entry.FindStringSubmatch(line); m != nil {
			page := path.Join(path.Dir(index), m[2])
			listed = append(listed, page)
			summary += fmt.Sprintf("- [%s](%s)\n", m[1], page)
		}
	}
	summary += "\n# Packages and internals\n\n"
	for _, page := range slices.Sorted(maps.Keys(b.files)) {
		if path.Ext(page) != ".md" || slices.Contains(listed, page) {
			continue
		}
		name := page
		if m := title.FindStringSubmatch(b.files[page]); m != nil {
			name = m[1]
		}
		others = append(others, page)
		summary += fmt.Sprintf("- [%s](%s)\n", name, page)
	}
	return summary, others
}
