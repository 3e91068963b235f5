package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// The scripts use these commands where the tools of Linux and macOS have different options.

// privateCommand checks that only the owner has access to some files, and to all files below them: private [-files] PATH...
// With -files, it accepts any mode of a directory.
func privateCommand(ts *testscript.TestScript, neg bool, args []string) {
	onlyFiles := len(args) > 0 && args[0] == "-files"
	if onlyFiles {
		args = args[1:]
	}
	if neg || len(args) == 0 {
		ts.Fatalf("usage: private [-files] PATH...")
	}
	check := func(path string, info fs.FileInfo, err error) error {
		if err != nil || onlyFiles && info.IsDir() {
			return err
		}
		if info.Mode().Perm()&0o077 != 0 {
			return fmt.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	}
	for _, path := range args {
		ts.Check(filepath.Walk(ts.MkAbs(path), check))
	}
}

// noiseCommand prints a line that hardly compresses: noise WORD N. The line has the word, and then N random bytes in base64.
func noiseCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: noise WORD N")
	}
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	noise := make([]byte, n)
	_, err = rand.NewChaCha8([32]byte{}).Read(noise)
	ts.Check(err)
	_, err = fmt.Fprintln(ts.Stdout(), args[0], base64.StdEncoding.EncodeToString(noise))
	ts.Check(err)
}

// chopCommand removes the last byte of a file: chop FILE.
func chopCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: chop FILE")
	}
	ts.Check(os.Truncate(ts.MkAbs(args[0]), int64(len(ts.ReadFile(args[0]))-1)))
}

// substituteMain replaces each match of a regular expression in a file: substitute PATTERN TEXT FILE.
// It is a program, so that perdure can start it as an editor. In the text, \r is a carriage return, and $0 is the match.
func substituteMain() {
	if err := substitute(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "substitute:", err)
		os.Exit(1)
	}
}

func substitute(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: substitute PATTERN TEXT FILE")
	}
	pattern, err := regexp.Compile("(?m)" + args[0])
	if err != nil {
		return err
	}
	text, file := strings.ReplaceAll(args[1], `\r`, "\r"), args[2]
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if !pattern.Match(content) {
		return fmt.Errorf("%s has no match for %s", file, args[0])
	}
	return os.WriteFile(file, pattern.ReplaceAll(content, []byte(text)), 0o600)
}
