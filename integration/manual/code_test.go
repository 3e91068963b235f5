//go:build unix

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// defaultServers are the addresses in the programs of the pages.
const defaultServers = "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420"

// followCode runs a Go program of the page. It keeps tests and snippets for finishCode, which
// builds them together.
func (r *reader) followCode(b block) {
	b.text = r.redirect(b.text)
	if strings.Contains(b.text, defaultServers) {
		b.text = strings.ReplaceAll(b.text, defaultServers, r.addresses())
	}
	line := fmt.Sprintf("//line %s:%d\n", r.page.name, b.line)
	name := fmt.Sprintf("line%d", b.line)
	switch {
	case strings.HasPrefix(b.text, "package main\n"):
		r.write("module/"+name+"/main.go", line+b.text)
		r.run("go -C " + r.module() + " run ./" + name)
	case strings.HasPrefix(b.text, "package "):
		r.write("module/tests/"+name+"_test.go", line+b.text)
		r.tests = true
	default:
		r.write("module/snippets/"+name+".go", wrap(name, line, b.text))
		r.snippets = append(r.snippets, b)
	}
}

var modEdit = regexp.MustCompile("`(go mod edit [^`]*)`")

// module returns the directory of a module that uses the checkout, made as the manual says.
// In place of go mod tidy, which needs the network, it has all requirements of the checkout.
func (r *reader) module() string {
	dir := r.path("module")
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
		return dir
	}
	root, err := filepath.Abs(checkout)
	if err != nil {
		r.t.Fatal(err)
	}
	texts := map[string]string{}
	for _, name := range []string{"go.mod", "go.sum", "docs/start/install.md"} {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			r.t.Fatal(err)
		}
		texts[name] = string(text)
	}
	r.write("module/go.mod", texts["go.mod"])
	r.write("module/go.sum", texts["go.sum"])
	edit := modEdit.FindStringSubmatch(texts["docs/start/install.md"])
	if edit == nil {
		r.t.Fatal("docs/start/install.md does not say how a module uses the checkout")
	}
	r.run("go -C " + dir + " mod edit -module example.com/shop")
	r.run(strings.Replace(strings.Replace(edit[1], "/path/to/checkout", root, 1), "go ", "go -C "+dir+" ", 1))
	return dir
}

// imports are the packages that snippets may use.
var imports = []string{
	"context", "errors", "fmt", "log", "os", "os/signal", "syscall", "time",
	"github.com/perdure/perdure/client", "github.com/perdure/perdure/client/backup",
	"github.com/perdure/perdure/client/importer", "github.com/perdure/perdure/message",
}

// wrap returns the file of a snippet for the program in testdata/snippets. line tells
// the compiler the origin of the text.
func wrap(name, line, text string) string {
	var list strings.Builder
	for _, path := range imports {
		if regexp.MustCompile(`\b` + filepath.Base(path) + `\.`).MatchString(text) {
			fmt.Fprintf(&list, "import %q\n", path)
		}
	}
	subscribed := regexp.MustCompile(`\bs\.`).MatchString(text) && !strings.Contains(text, "s, err := ")
	return fmt.Sprintf(`package main

import c0 "context"
import c1 "github.com/perdure/perdure/client"
%s
func init() {
	snippets[%q] = snippet{%t, %t, %t, %t, func(ctx c0.Context, c *c1.Client, p *c1.Publisher, s *c1.Subscription) error {
		{
%s
		}
		return nil
	}}
}
`, list.String(), name, subscribed, strings.Contains(text, ".Consume("), regexp.MustCompile(`\bp\.`).MatchString(text), strings.Contains(text, ".All("), line+text)
}

// finishCode runs the tests of the page, and its snippets one after the other. Before each
// snippet there is a message for it.
func (r *reader) finishCode() {
	if r.tests {
		r.run("cp shop.yaml module/tests/")
		r.run("go -C " + r.module() + " test -vet=off ./tests") // vet would look at all that they import
	}
	if len(r.snippets) == 0 {
		return
	}
	text, err := os.ReadFile("testdata/snippets/main.go")
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("module/snippets/main.go", string(text))
	r.run("go -C " + r.module() + " build -o " + r.dir + "/ ./snippets")
	for _, b := range r.snippets {
		if strings.Contains(b.text, ".Restore(") {
			r.startServers("perdure server") // new ones
		} else {
			r.run("perdure pub orders 'one pizza'")
		}
		r.run(fmt.Sprintf("./snippets %s line%d", r.addresses(), b.line))
	}
}
