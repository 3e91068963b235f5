// Package scripttest runs the scripts with which tests check a deterministic core.
//
// This package is not offered to users, and may change in any version.
//
// A script is a file testdata/NAME.txt. A line that is not indented is a command, unless it is empty or begins with #. The indented
// lines after it are its recorded output. With the flag -update, the test records the output again: read the difference before you commit it.
package scripttest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "record the output of the scripts in testdata")

// Command is one line of a script.
type Command struct {
	Verb string
	Args []string
	t    *testing.T
	out  *strings.Builder
}

// Printf adds a line to the output of the command.
func (c *Command) Printf(format string, args ...any) {
	fmt.Fprintf(c.out, "  "+format+"\n", args...)
}

// Check ends the script if err is not nil.
func (c *Command) Check(err error) {
	if err != nil {
		c.t.Fatalf("%s %s: %v\nafter this part of the script:\n%s", c.Verb, strings.Join(c.Args, " "), err, c.out)
	}
}

// Number parses a part of the command.
func (c *Command) Number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	c.Check(err)
	return n
}

// Num returns an argument as a number, or 0 if the command has fewer arguments.
func (c *Command) Num(i int) uint64 {
	if i >= len(c.Args) {
		return 0
	}
	return c.Number(c.Args[i])
}

// Run runs each script as a subtest. begin returns the function that carries out the commands of one script.
func Run(t *testing.T, begin func() func(*Command)) {
	t.Helper()
	files, err := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatalf("testdata has no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runFile(t, file, begin()) })
	}
}

func runFile(t *testing.T, file string, do func(*Command)) {
	recorded, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for line := range strings.Lines(string(recorded)) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line)
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			do(&Command{Verb: words[0], Args: words[1:], t: t, out: &out})
		}
	}
	if *update {
		err = os.WriteFile(file, []byte(out.String()), 0o644)
	} else if out.String() != string(recorded) {
		err = fmt.Errorf("%s prints\n%s\nrun the test with -update, and read the difference", file, &out)
	}
	if err != nil {
		t.Error(err)
	}
}
