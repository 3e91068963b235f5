package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

// terminal is a pseudo-terminal.
type terminal struct {
	t       *testing.T
	user    *os.File // the side of the keyboard and the display
	program *os.File
	unread  string
}

func openTerminal(t *testing.T) *terminal {
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = user.Close() })
	m := &terminal{t: t, user: user}
	var unlocked, number int32
	m.control(syscall.TIOCSPTLCK, unsafe.Pointer(&unlocked))
	m.control(syscall.TIOCGPTN, unsafe.Pointer(&number))
	if m.program, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.program.Close() })
	m.resize(80)
	return m
}

func (m *terminal) control(request uintptr, argument unsafe.Pointer) {
	m.t.Helper()
	var errno syscall.Errno
	raw, err := m.user.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { _, _, errno = syscall.Syscall(syscall.SYS_IOCTL, fd, request, uintptr(argument)) })
	}
	if err != nil || errno != 0 {
		m.t.Fatal(err, errno)
	}
}

func (m *terminal) resize(columns uint16) {
	m.control(syscall.TIOCSWINSZ, unsafe.Pointer(&[4]uint16{24, columns}))
}

func (m *terminal) settings() (s syscall.Termios) {
	m.control(syscall.TCGETS, unsafe.Pointer(&s))
	return s
}

func (m *terminal) press(keys string) {
	if _, err := m.user.WriteString(keys); err != nil {
		m.t.Fatal(err)
	}
}

// await reads until the terminal has got a text, and returns what came before.
func (m *terminal) await(text string) string {
	m.t.Helper()
	if err := m.user.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		m.t.Fatal(err)
	}
	for buffer := make([]byte, 4096); !strings.Contains(m.unread, text); {
		n, err := m.user.Read(buffer)
		if m.unread += string(buffer[:n]); err != nil {
			m.t.Fatalf("%q is not in %q: %v", text, m.unread, err)
		}
	}
	before, after, _ := strings.Cut(m.unread, text)
	m.unread = after
	return before
}

// On a terminal, pub shows its progress, and top follows the size and the keys, says when the
// server is gone, and restores the terminal.
func TestOnATerminal(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	ports, err := fleet.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	f, err := (&cli.Program{}).NewFleet(t.TempDir(), ports)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Kill)
	if err := f.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := output(t, devcmd.DefaultRealm(f.Nodes), "realm", "apply", "-", "--timeout", "1m", "--connect", f.Connect()); code != 0 {
		t.Fatal(errs)
	}
	m, ended := openTerminal(t), make(chan int, 1)
	start := func(stdin io.Reader, args ...string) {
		go func() {
			ended <- run(t.Context(), args, stdin, m.program, m.program, []string{"PERDURE_CONNECT=" + f.Connect()})
		}()
	}

	in, lines := io.Pipe()
	start(in, "pub", "default")
	fmt.Fprint(lines, "one\ntwo\n")
	m.await(", 2 lines")
	_ = lines.Close()
	m.await(cli.ClearLine + "published 2")
	if code := <-ended; code != 0 {
		t.Errorf("pub ended with %d", code)
	}

	before := m.settings()
	start(m.program, "top", "--interval", "100ms")
	if narrow := m.await("q quit") + m.await("OLDEST"); strings.Contains(narrow, " TYPE ") {
		t.Errorf("80 columns show %q", narrow)
	}
	if m.settings() == before {
		t.Error("top does not read single keys")
	}
	m.resize(200)
	m.await(" TYPE ")
	m.press("\x1b[C")
	m.await("*ACK/S")
	f.Kill()
	m.await("NO ANSWER")
	m.press("\x03")
	m.await("\x1b[?25h\x1b[?1049l")
	if code := <-ended; code != 0 || m.settings() != before {
		t.Errorf("top ended with %d, and left %+v instead of %+v", code, m.settings(), before)
	}
}
