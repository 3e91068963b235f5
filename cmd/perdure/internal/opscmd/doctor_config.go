package opscmd

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/server"
)

// examineConfig checks the configuration that a server would have, and this machine.
func (r *report) examineConfig(ctx context.Context, file string, environ []string) {
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	server.Flags(flags)
	_ = flags.Set("config", file) // a string flag accepts every value
	config, err := server.LoadConfig(flags, environ)
	if err != nil {
		for line := range strings.Lines(err.Error()) {
			r.add("config", broken, "", "correct the file; if the server gets flags too, give them to doctor as PERDURE_ variables", "%s", strings.TrimPrefix(strings.TrimSpace(line), "config: "))
		}
		return
	}
	for _, text := range config.Warnings() {
		r.add("config", warning, config.Name, "add the missing key, or remove the others", "%s", text)
	}
	m, err := config.Diagnose()
	if err != nil {
		r.add("certificates", broken, config.Name, "correct the files; perdure tls show describes certificates", "%v", err)
	}
	running := findRunning(config.Data)
	for _, l := range m.Listeners {
		// The listeners stay open until the end, so that two with the same address collide.
		listener, err := net.Listen("tcp", l.Address)
		if err != nil {
			r.cannotListen(config.Name, l, err, running)
			continue
		}
		defer func() { _ = listener.Close() }() // it has accepted nothing
		r.boundToLoopback(config.Name, l, listener.Addr())
	}
	r.strangers(ctx, &config, m.Listeners)
	if core, err := config.CoreServers(); err == nil { // LoadConfig has checked the list
		r.quorum("the realm", "core server", len(core), len(core))
		local := slices.IndexFunc(core, func(c server.CoreServer) bool { return !exposed(c.Addr) })
		if local >= 0 && slices.ContainsFunc(core, func(c server.CoreServer) bool { return exposed(c.Addr) }) {
			r.add("config", warning, config.Name, "list every core server at an address that the others can reach", "core lists %s at %s, which other machines cannot reach", core[local].Name, core[local].Addr)
		}
		r.otherwise("quorum", "the realm has %d core servers, and survives the loss of %d", len(core), len(core)/2)
	}
	if config.BackupTo != "" {
		r.backupPlace(ctx, &config, environ)
		if !m.GetBacksUp() {
			r.add("production", note, config.Name, backupAdvice, "backup_to is on the server's own disk, so the backups do not outlive it")
		}
	}
	r.machine(m, time.Now())
	if running != nil {
		r.otherwise("config", "%s is valid; its server runs, and no other program has its addresses", file)
	}
	r.otherwise("config", "%s is valid, and its addresses are free", file)
	r.otherwise("security", "all listeners use TLS")
}

// strangers reports a server that would refuse other machines, because they have no way to log in. Only the running server knows whether the realm has users.
func (r *report) strangers(ctx context.Context, config *server.Config, listeners []*perdurepb.DiagnosedListener) {
	reachable := slices.ContainsFunc(listeners, func(l *perdurepb.DiagnosedListener) bool { return l.Name != "peer" && exposed(l.Address) })
	open, hasLogins := config.Insecure || config.SetupOpen, config.TLSCA != "" || config.SetupUser != ""
	if !reachable || open || hasLogins {
		return
	}
	const advice = "before you restart it, add the section security to the definition, or set tls_ca or setup_open"
	switch err := askWithoutLogin(ctx, config.ListenClient); {
	case err == nil:
		r.add("security", warning, config.Name, advice, "the realm has no users, so this server will serve only its own machine")
	case !errors.Is(err, client.ErrUnauthenticated):
		r.add("security", note, config.Name, advice, "unless the realm has users, this server will serve only its own machine")
	}
}

// askWithoutLogin asks the server that listens at an address of this machine for its status.
func askWithoutLogin(ctx context.Context, address string) error {
	const patience = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	host, port, _ := net.SplitHostPort(address) // LoadConfig has checked it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		address = net.JoinHostPort("localhost", port)
	}
	anyServer := &tls.Config{InsecureSkipVerify: true} // the client sends no secret
	c, err := client.Connect(ctx, address, client.WithTLS(anyServer), client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }() // it has only read
	_, err = c.Admin().StatusAt(ctx, address)
	return err
}

// cannotListen reports an address on which doctor could not listen, unless the running server listens there.
// running is nil if no server runs.
func (r *report) cannotListen(server string, l *perdurepb.DiagnosedListener, why error, running *runningServer) {
	addr, err := net.ResolveTCPAddr("tcp", l.Address)
	mayBeOwn := running != nil && err == nil && errors.Is(why, syscall.EADDRINUSE)
	switch {
	case mayBeOwn && running.take(addr):
		r.boundToLoopback(server, l, addr)
	case mayBeOwn && running.hidden != nil:
		r.add("config", note, server, "to be sure, run doctor on Linux as the user of the server, or after the server has stopped",
			"listen_%s: %s is taken, probably by this server, which runs: %v", l.Name, l.Address, running.hidden)
	default:
		r.add("config", broken, server, "choose another address, or stop what uses it", "listen_%s: %v", l.Name, why)
	}
}

// boundToLoopback reports a listener whose host name means a loopback address here. Debian gives a machine's own name the address 127.0.1.1.
func (r *report) boundToLoopback(server string, l *perdurepb.DiagnosedListener, bound net.Addr) {
	if exposed(l.Address) && !exposed(bound.String()) {
		r.add("config", warning, server, "listen on 0.0.0.0, and give the name in advertise_client and advertise_peer",
			"listen_%s: %s is the loopback address %s here, which other machines cannot reach", l.Name, l.Address, bound)
	}
}

// backupPlace checks that the place of the scheduled backups can be read, and that a directory can be written.
func (r *report) backupPlace(ctx context.Context, config *server.Config, environ []string) {
	place, err := backups.Open(config.BackupTo, environ)
	if err != nil {
		r.add("config", broken, config.Name, "the server would not start; if it gets further variables, as from an EnvironmentFile=, give them to doctor too",
			"backup_to: %v", err)
		return
	}
	defer place.Close()
	place.SetPatience(5*time.Second, nil)
	_, err = place.Recent(ctx)
	switch {
	case backups.InBucket(config.BackupTo):
	case errors.Is(err, fs.ErrNotExist):
		err = takesFiles(filepath.Dir(config.BackupTo)) // the server makes the directory itself
	case err == nil:
		err = takesFiles(config.BackupTo)
	}
	if err != nil {
		r.add("config", warning, config.Name, "correct backup_to, the place, or the AWS_ variables of a bucket, which systemd reads from server.env; "+
			"until then, each scheduled backup fails", "backup_to: %v", err)
	}
}

// takesFiles returns an error unless this user can create a file in a directory.
func takesFiles(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
