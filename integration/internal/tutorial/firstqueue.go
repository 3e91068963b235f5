package tutorial

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// patience is how long a worker may take to print a line. It includes the time to compile the worker.
const patience = 5 * time.Minute

// A FirstQueue is the page "Your first queue" of one language.
type FirstQueue struct {
	Dev      Exchange          // starts the servers
	Programs map[string]string // by their path in the language's folder

	blocks [][]string // after that of Dev: the whole block, its language and its text
}

var (
	program    = regexp.MustCompile("(?s)\nThis is `examples/tutorial/\\w+/([^`]+)`.*?```\\w+\n(.*?)```")
	transcript = regexp.MustCompile("(?s)```(console|text)\n(.*?)```")
)

// ReadFirstQueue reads the page for a folder of examples/tutorial. The page must show the whole files of its two programs.
func ReadFirstQueue(t *testing.T, folder string) FirstQueue {
	t.Helper()
	name := "docs/start/first-queue-" + folder + ".md"
	page := read(t, filepath.Join(checkout, name))
	blocks := transcript.FindAllStringSubmatch(page, -1)
	q := FirstQueue{Dev: Exchanges(blocks[0][2])[0], Programs: map[string]string{}, blocks: blocks[1:]}
	for _, m := range program.FindAllStringSubmatch(page, -1) {
		q.Programs[m[1]] = m[2]
		if m[2] != read(t, filepath.Join(checkout, "examples/tutorial", folder, m[1])) {
			t.Errorf("%s differs from the file %s", name, m[1])
		}
	}
	if len(q.Programs) != 2 || strings.Count(page, "```") != 2*(len(blocks)+2) {
		t.Fatalf("%s must have two programs, and otherwise only blocks of language console and text", name)
	}
	return q
}

// Paste writes the programs into a directory, with other addresses of the servers.
func (q FirstQueue) Paste(t *testing.T, dir, servers string) {
	t.Helper()
	addresses := regexp.MustCompile(`(http://)?127\.0\.0\.1:[^"]+`)
	for name, text := range q.Programs {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(addresses.ReplaceAllString(text, servers)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Follow does what the page says after the start of the servers, and compares all output.
// shell runs a command in the directory of the programs, returns what it printed, and ends the test if it fails.
func (q FirstQueue) Follow(t *testing.T, shell func(command string) string) {
	t.Helper()
	start := Exchanges(q.blocks[0][2])[0]
	workers := []worker{startWorker(t, shell, start), startWorker(t, shell, start)}
	for _, block := range q.blocks[1:] {
		language, text := block[1], block[2]
		if language == "text" {
			awaitOutput(t, text, workers...)
			continue
		}
		for _, e := range Exchanges(text) {
			if printed := shell(e.Command); !e.Matches(printed) {
				t.Fatalf("%s printed\n%s\nbut the page shows\n%s", e.Command, printed, e.Shown)
			}
		}
		if strings.Contains(text, "ordered calzone") {
			i := awaitOutput(t, "baking calzone\n", workers...)
			if err := workers[i].process.Kill(); err != nil {
				t.Fatal(err)
			}
			workers = slices.Delete(workers, i, i+1)
		}
	}
	if len(workers) != 1 {
		t.Error("the page must let its reader kill one worker")
	}
}

// A worker runs in the background, until the test ends.
type worker struct {
	log     string // the file with its standard output
	process *os.Process
}

func startWorker(t *testing.T, shell func(string) string, start Exchange) worker {
	t.Helper()
	w := worker{log: filepath.Join(t.TempDir(), "worker")}
	shell(fmt.Sprintf("touch '%[1]s' '%[1]s.err'; %[2]s >'%[1]s' 2>'%[1]s.err' &", w.log, start.Command))
	awaitOutput(t, "\n", w)
	printed := read(t, w.log)
	var pid int
	_, err := fmt.Sscanf(printed, "worker %d", &pid)
	if err == nil {
		w.process, err = os.FindProcess(pid)
	}
	if err != nil {
		t.Fatalf("%s printed %q: %v", start.Command, printed, err)
	}
	t.Cleanup(func() { _ = w.process.Kill() }) // it may be dead already
	if !start.Matches(printed) {
		t.Fatalf("%s printed\n%s\nbut the page shows\n%s", start.Command, printed, start.Shown)
	}
	return w
}

// awaitOutput returns the index of a worker that has printed a text.
func awaitOutput(t *testing.T, text string, workers ...worker) int {
	t.Helper()
	tick := time.Tick(50 * time.Millisecond)
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick {
		for i, w := range workers {
			if strings.Contains(read(t, w.log), text) {
				return i
			}
		}
	}
	for _, w := range workers {
		t.Logf("a worker printed:\n%s%s", read(t, w.log), read(t, w.log+".err"))
	}
	t.Fatalf("no worker printed %q within %v", text, patience)
	return -1
}
