package cli

import (
	"io"
	"os"
	"strconv"

	"golang.org/x/term"
)

// The size of a terminal that does not report one, such as a serial line.
const (
	defaultWidth  = 80
	defaultHeight = 24
)

// Width returns the number of columns of the terminal on standard output, or 0 if standard output
// is not a terminal. The variable COLUMNS overrides what the terminal reports. Each call asks the
// terminal again, so the result follows a change of its size.
func (p *Program) Width() int {
	width, _ := p.size(p.Stdout)
	return width
}

// size returns the columns and lines of the terminal w, or zeros if w is not a terminal.
func (p *Program) size(w io.Writer) (width, height int) {
	f := fileOf(w)
	if f == nil || !term.IsTerminal(int(f.Fd())) {
		return 0, 0
	}
	width, height, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		width, height = defaultWidth, defaultHeight
	}
	return p.number("COLUMNS", width), p.number("LINES", height)
}

// maxSize bounds COLUMNS and LINES.
const maxSize = 10_000

// number returns the value of a variable if it is a possible size of a terminal, else otherwise.
func (p *Program) number(variable string, otherwise int) int {
	if n, err := strconv.Atoi(p.Variable(variable)); err == nil && n > 0 && n <= maxSize {
		return n
	}
	return otherwise
}

// fileOf returns the file below the writers of this package, or nil.
func fileOf(w io.Writer) *os.File {
	w = Unescaped(w)
	if checked, ok := w.(*CheckedWriter); ok {
		w = checked.Writer
	}
	if shared, ok := w.(*sharedWriter); ok {
		w = shared.w
	}
	f, _ := w.(*os.File)
	return f
}

// ForChild returns the writer for a child process, which must get the terminal itself.
func ForChild(w io.Writer) io.Writer {
	if f := fileOf(w); f != nil {
		return f
	}
	return Unescaped(w)
}

// hasMode reports whether w is a file with one of these bits in its mode.
func hasMode(w io.Writer, bits os.FileMode) bool {
	info, err := fileOf(w).Stat() // an error if there is no file
	return err == nil && info.Mode()&bits != 0
}
