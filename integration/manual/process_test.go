//go:build unix

package manual

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/fleet"
)

// startDev starts a dev, which other commands find by themselves.
func (r *reader) startDev(command string) string {
	p := r.start(command, "Ctrl-C stops", nil)
	r.connect = ""
	return p.await()
}

// identity finds the flags that differ between servers.
var identity = regexp.MustCompile(`--(name|data|core) \S+`)

// startServers starts the three core servers of a realm, each as the command says. If
// servers run already, it stops them first, and the new ones continue with their data.
//
// A variable overrides the configuration file, and a flag overrides the variable. So the
// variables have everything that belongs to one server, and flags get the same values.
func (r *reader) startServers(command string) string {
	r.launchServers(command)
	var printed strings.Builder
	for _, p := range r.running {
		printed.WriteString(p.await())
	}
	return printed.String()
}

// launchServers is startServers for servers that may not become ready.
func (r *reader) launchServers(command string) {
	r.stopAll()
	if r.ports == nil {
		var err error
		if r.ports, err = fleet.FreePorts(3); err != nil {
			r.t.Fatal(err)
		}
	}
	address := func(server, kind int) string { return fmt.Sprintf("127.0.0.1:%d", r.ports[3*server+kind]) }
	r.connect = address(0, 0) + "," + address(1, 0) + "," + address(2, 0)
	for i := range 3 {
		name := fmt.Sprintf("%s%d", r.prefix, i+1)
		own := map[string]string{
			"name": name,
			"data": r.path("servers/" + name),
			"core": fmt.Sprintf("%[1]s1=%[2]s,%[1]s2=%[3]s,%[1]s3=%[4]s", r.prefix, address(0, 1), address(1, 1), address(2, 1)),
		}
		environ := []string{
			"PERDURE_NAME=" + own["name"], "PERDURE_DATA=" + own["data"], "PERDURE_CORE=" + own["core"],
			"PERDURE_LISTEN_CLIENT=" + address(i, 0), "PERDURE_LISTEN_PEER=" + address(i, 1), "PERDURE_LISTEN_OPS=" + address(i, 2),
		}
		if _, err := os.Stat(r.path("tls/" + name)); err == nil { // each machine has its own in /etc/perdure/tls
			environ = append(environ, "PERDURE_LISTEN_HTTP=127.0.0.1:0")
			for key, file := range map[string]string{"TLS_CERT": "server.crt", "TLS_KEY": "server.key", "TLS_CA": "ca.crt", "PEER_TLS_CERT": "peer.crt", "PEER_TLS_KEY": "peer.key", "PEER_TLS_CA": "peer-ca.crt"} {
				environ = append(environ, "PERDURE_"+key+"="+r.path("tls/"+name+"/"+file))
			}
		}
		r.start(identity.ReplaceAllStringFunc(command, func(flag string) string {
			flag, _, _ = strings.Cut(flag, " ")
			return flag + " " + own[strings.TrimPrefix(flag, "--")]
		}), "is ready", environ)
	}
}

// stopAll ends by Ctrl-C what runs, and waits for it.
func (r *reader) stopAll() {
	for _, p := range r.running {
		p.interrupt()
	}
	for _, p := range r.running {
		p.join()
	}
	r.running = nil
}

// process is a command that runs until Ctrl-C.
type process struct {
	t       *testing.T
	command string
	cmd     *exec.Cmd
	printed *transcript
	ended   chan struct{} // closed when err is set
	err     error
}

// start starts a command that prints a text when it is ready.
func (r *reader) start(command, ready string, environ []string) *process {
	p := &process{t: r.t, command: command, printed: newTranscript(ready), ended: make(chan struct{})}
	p.cmd = r.command(context.Background(), "exec "+command, environ) // the signal is for the program, not for a shell
	p.cmd.Stdout, p.cmd.Stderr = p.printed, p.printed
	if err := p.cmd.Start(); err != nil {
		r.t.Fatalf("%s: %v", command, err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.ended)
	}()
	r.running = append(r.running, p)
	return p
}

// await waits until the process is ready, and returns what it has printed.
func (p *process) await() string {
	select {
	case <-p.printed.seen:
	case <-p.ended:
		p.t.Fatalf("%s\nended before it was ready: %v; it printed\n%s", p.command, p.err, p.printed)
	case <-time.After(patience):
		p.t.Fatalf("%s\nis not ready after %v; it printed\n%s", p.command, patience, p.printed)
	}
	p.t.Logf("$ %s\n%s", p.command, p.printed)
	return p.printed.String()
}

// interrupt is Ctrl-C.
func (p *process) interrupt() {
	_ = p.cmd.Process.Signal(syscall.SIGINT) // it may have ended
}

// join waits for the end of the process, which must be a success.
func (p *process) join() {
	select {
	case <-p.ended:
	case <-time.After(patience):
		p.t.Errorf("%s\nstill runs %v after Ctrl-C", p.command, patience)
		_ = p.cmd.Cancel() // it may end just now
		<-p.ended
	}
	if p.err != nil {
		p.t.Errorf("%s\nended with %v; it printed\n%s", p.command, p.err, p.printed)
	}
}

// transcript keeps what a process prints, and closes seen when that contains a text.
type transcript struct {
	text string
	seen chan struct{}

	mu struct {
		sync.Mutex
		printed bytes.Buffer
		found   bool
	}
}

func newTranscript(text string) *transcript {
	return &transcript{text: text, seen: make(chan struct{})}
}

// Write implements [io.Writer].
func (t *transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.printed.Write(b)
	if !t.mu.found && strings.Contains(t.mu.printed.String(), t.text) {
		t.mu.found = true
		close(t.seen)
	}
	return len(b), nil
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.printed.String()
}
