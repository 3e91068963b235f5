package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// settings is mdBook's book.toml. Its preprocessors would rename each README, and read {{#...}} in examples.
const settings = `[book]
title = "Perdure"

[build]
use-default-preprocessors = false
create-missing = false

[output.html]
no-section-label = true
smart-punctuation = false

[output.html.print]
enable = false
`

func main() {
	out := flag.String("out", "../site", "an empty directory for the site, or an earlier site")
	flag.Parse()
	if err := build("..", *out); err != nil {
		fmt.Fprintln(os.Stderr, "docsite:", err)
		os.Exit(1)
	}
}

func build(root, out string) error {
	out, err := filepath.Abs(out)
	if err != nil {
		return err
	}
	if _, err := exec.LookPath("mdbook"); err != nil {
		return fmt.Errorf("%w; install mdBook 0.5, for example with: micromamba install -c conda-forge mdbook", err)
	}
	err = checkReplaceable(out)
	if err != nil {
		return err
	}
	tracked, err := exec.Command("git", "-C", root, "ls-files", "-z").Output()
	if err != nil {
		return fmt.Errorf("git ls-files: %w; build the site in a clone of the repository", err)
	}
	b, err := collect(os.DirFS(root), strings.Split(string(tracked), "\x00"))
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "docsite")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	summary, others := b.contents()
	config := settings + "\n[output.html.search.chapter]\n"
	for _, page := range others {
		config += fmt.Sprintf("%q = { enable = %t }\n", page, strings.HasPrefix(page, "clients/"))
	}
	files := map[string]string{"book.toml": config, "src/SUMMARY.md": summary}
	for name, text := range b.files {
		files["src/"+name] = text
	}
	for name, text := range files {
		if err := write(filepath.Join(work, name), text); err != nil {
			return err
		}
	}
	if printed, err := exec.Command("mdbook", "build", work, "--dest-dir", out).CombinedOutput(); err != nil {
		return fmt.Errorf("mdbook: %w:\n%s", err, printed)
	}
	dead, err := deadLinks(os.DirFS(out))
	if err != nil {
		return err
	}
	if len(dead) > 0 {
		return fmt.Errorf("these links of the site lead nowhere:\n%s", strings.Join(dead, "\n"))
	}
	fmt.Printf("open %s\n", filepath.Join(out, "index.html"))
	return nil
}

// checkReplaceable refuses a directory that has other content than a site. mdBook would delete that content.
func checkReplaceable(out string) error {
	entries, _ := os.ReadDir(out) // mdBook creates a missing directory
	_, err := os.Stat(filepath.Join(out, "toc.html"))
	if len(entries) > 0 && err != nil {
		return fmt.Errorf("%s has files, and is no earlier site; name an empty directory in -out", out)
	}
	return nil
}

func write(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}
