package main

import (
	"html"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	anchor    = regexp.MustCompile(`<[^<>]* id="([^"]*)"`)
	reference = regexp.MustCompile(`<[^<>]* (?:href|src)="([^":]*)"`) // without a scheme
)

// deadLinks returns the links of a site that lead to no file, or to no anchor in it.
func deadLinks(site fs.FS) (dead []string, err error) {
	exists, pages := map[string]bool{}, map[string]string{}
	err = fs.WalkDir(site, ".", func(name string, _ fs.DirEntry, err error) error {
		exists[name] = true
		if err != nil || path.Ext(name) != ".html" {
			return err
		}
		text, err := fs.ReadFile(site, name)
		pages[name] = string(text)
		for _, m := range anchor.FindAllStringSubmatch(pages[name], -1) {
			exists[name+"#"+m[1]] = true
		}
		return err
	})
	for name, text := range pages {
		for _, m := range reference.FindAllStringSubmatch(text, -1) {
			link := html.UnescapeString(m[1])
			target := path.Join(path.Dir(name), link)
			if strings.HasPrefix(link, "#") {
				target = name + link
			}
			if !exists[target] {
				dead = append(dead, name+": "+link)
			}
		}
	}
	slices.Sort(dead)
	return dead, err
}
