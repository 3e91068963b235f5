package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/contexts"
	"github.com/perdure/perdure/internal/certs"
)

const (
	// DefaultConnect is the default of --connect: the servers of a perdure dev with default ports.
	DefaultConnect = "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420"
	// DefaultTimeout is the default of --timeout.
	DefaultTimeout = 10 * time.Second
)

// Connection has the values of --connect and --timeout.
type Connection struct {
	Addresses string
	Timeout   time.Duration
	Flag      *pflag.Flag     // --connect; nil if the addresses do not come from that flag
	Options   []client.Option // besides those of the flags
	Proxy     client.Proxy
	region    string
	tls       certs.Files
	tlsDir    string
	login     login
	cmd       *cobra.Command
	brief     bool // the command can do without an answer, so it neither asks nor reports anything
}

// ConnectionFlags declares --connect, --context, --timeout, the files for TLS and the user, for a command
// that talks to a cluster.
func ConnectionFlags(cmd *cobra.Command) *Connection {
	c := &Connection{cmd: cmd}
	defer connects(cmd.Flags())()
	cmd.Flags().StringVar(&c.Addresses, "connect", DefaultConnect, "client addresses of servers; unless given, those of the context or of a running perdure dev")
	cmd.Flags().String("context", "", "servers and settings of this context instead of the selected one, or none")
	cmd.Flags().DurationVar(&c.Timeout, "timeout", DefaultTimeout, "how long to wait for servers")
	cmd.Flags().StringVar(&c.tls.CA, "tls-ca", "", "connect with TLS, to servers with a certificate from this CA")
	cmd.Flags().StringVar(&c.tls.Cert, "tls-cert", "", "certificate of this client, if the servers ask for one")
	cmd.Flags().StringVar(&c.tls.Key, "tls-key", "", "its private key")
	cmd.Flags().StringVar(&c.tlsDir, "tls-dir", "", "directory with these three, as perdure tls creates it")
	ProxyFlag(cmd, &c.Proxy)
	cmd.Flags().StringVar(&c.region, "region", "", "prefer servers of this region, where any server can answer")
	c.login.flags(cmd.Flags())
	c.Flag = cmd.Flags().Lookup("connect")
	return c
}

// Patience returns how long a command waits for work that usually takes longer than an answer. That is --timeout if the
// command line has it. A timeout from the environment or from a context is meant for all commands, so it only extends usual.
func (c *Connection) Patience(usual time.Duration) time.Duration {
	if sourceOf(c.cmd.Flags().Lookup("timeout")) == byFlag {
		return c.Timeout
	}
	return max(c.Timeout, usual)
}

// Brief returns a connection with the same flags, for a request without which the command can continue.
func (c *Connection) Brief(timeout time.Duration) *Connection {
	b := *c
	b.Timeout, b.brief = min(c.Timeout, timeout), true
	return &b
}

// connectionOf returns a brief connection with the flags of a command that a shell completes.
func connectionOf(cmd *cobra.Command, timeout time.Duration) *Connection {
	text := func(flag string) string {
		value, _ := cmd.Flags().GetString(flag) // empty if the command does not have it
		return value
	}
	c := &Connection{
		Addresses: text("connect"), Timeout: timeout, cmd: cmd, brief: true, Flag: cmd.Flags().Lookup("connect"),
		tls: certs.Files{CA: text("tls-ca"), Cert: text("tls-cert"), Key: text("tls-key")}, tlsDir: text("tls-dir"), region: text("region"),
		login: login{user: text("user"), passwordFile: text("password-file"), tokenFile: text("token-file")},
	}
	c.login.plain, _ = cmd.Flags().GetBool("plain-login") // false if the command does not have it
	if f := cmd.Flags().Lookup("proxy"); f != nil {
		c.Proxy, _ = client.ParseProxy(f.Value.String()) // the flag has checked it
	}
	return c
}

// runningDev returns the directory and the state of a running perdure dev, or nil.
func (p *Program) runningDev() (string, *DevState) {
	dir, err := p.DevDirectory(p.Variable(variable("dev-data")))
	if err != nil {
		return "", nil
	}
	state, err := ReadDevState(dir)
	if err != nil || state == nil || state.Connect == "" {
		return "", nil
	}
	// A killed dev leaves its file behind, but its socket does not answer.
	conn, err := net.DialTimeout("unix", state.Control, time.Second)
	if err != nil {
		return "", nil
	}
	_ = conn.Close() // it was only opened to see whether the dev runs
	return dir, state
}

// annotation returns an annotation of --connect, or "".
func (c *Connection) annotation(key string) string {
	if c.Flag == nil || len(c.Flag.Annotations[key]) == 0 {
		return ""
	}
	return c.Flag.Annotations[key][0]
}

// Context returns the name of the context that the connection uses, or "".
func (c *Connection) Context() string {
	if name, is := strings.CutPrefix(c.annotation(fromPlace), "context "); is {
		return name
	}
	return ""
}

// Origin returns the end of an error text, which names the source of the addresses.
func (c *Connection) Origin() string {
	if from := c.annotation(fromPlace); from != "" {
		return "; the addresses are from " + from
	}
	return ""
}

// decided returns an error if the command does not know which servers are meant.
func (c *Connection) decided() error {
	if why := c.annotation(undecided); why != "" {
		return Usagef(c.cmd, "%s", why)
	}
	return nil
}

// Check returns an error if a value is invalid.
func (c *Connection) Check(cmd *cobra.Command) error {
	if c.Timeout <= 0 {
		return Usagef(cmd, "--timeout %v: it must be positive", c.Timeout)
	}
	if err := c.decided(); err != nil {
		return err
	}
	return CheckAddresses(cmd, c.Addresses)
}

// CheckAddresses returns an error if the value of --connect is not a list of HOST:PORT.
func CheckAddresses(cmd *cobra.Command, list string) error {
	for _, a := range contexts.Addresses(list) { // none at all is the client's to refuse
		host, port, err := net.SplitHostPort(a)
		if err != nil || host == "" || port == "" {
			return Usagef(cmd, "--connect %q: want HOST:PORT, as in 127.0.0.1:7400", a)
		}
	}
	return nil
}

// Open connects. The client retries every operation for at most the timeout.
func (c *Connection) Open(ctx context.Context, name string) (*client.Client, error) {
	if err := c.decided(); err != nil {
		return nil, err
	}
	if name := c.annotation(fromContext); name != "" && !c.brief && c.line() != nil {
		// The command line does not show where the command goes, so a user could forget it.
		fmt.Fprintf(c.cmd.ErrOrStderr(), "perdure: context %s\n", name)
		delete(c.Flag.Annotations, fromContext) // once is enough
	}
	credentials, err := c.login.credentials(ctx, c.cmd, !c.brief)
	if err != nil {
		return nil, err
	}
	if c.cmd != nil && !c.brief && IsTerminal(c.cmd.ErrOrStderr()) {
		waiting := time.AfterFunc(silence, func() { c.tellWaiting(c.cmd.ErrOrStderr()) })
		defer waiting.Stop()
		defer c.line().meter(Step{What: "connecting"}).End()
	}
	options := []client.Option{client.WithName("perdure " + name), client.WithConnectTimeout(c.Timeout), client.WithRetry(c.Timeout), client.WithProxy(c.Proxy), client.WithRegion(c.region)}
	options = append(options, client.WithLogger(slog.New(slog.DiscardHandler))) // commands report failures in their own words
	options = append(options, c.Options...)
	if files := c.TLSFiles(); files.Given() {
		keeper, err := certs.Keep(files, slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
		options = append(options, client.WithTLSSource(func() (*tls.Config, error) { return keeper.Client(), nil }))
	}
	if credentials != nil {
		options = append(options, client.WithCredentials(*credentials), client.WithPlainLogin(c.login.plain))
	}
	cl, err := client.Connect(ctx, c.Addresses, options...)
	if !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrTLS) {
		return cl, err
	}
	if c.brief {
		return nil, err
	}
	if address := c.listening(ctx); address != "" {
		return nil, fmt.Errorf("%w%s; %s accepts connections, but does not answer clients: the process hangs, it has too many connections, "+
			"or the port has another purpose; perdure dev ls lists the addresses for clients", err, c.Origin(), address)
	}
	if c.Context() != "" {
		return nil, fmt.Errorf("%w%s; are its servers running? perdure context ls lists the contexts", err, c.Origin())
	}
	return nil, fmt.Errorf("%w%s; is a server running? start one with perdure dev, or give --connect", err, c.Origin())
}

// TLSFiles returns the files for TLS. Those of --tls-dir have the names that perdure tls gives them.
func (c *Connection) TLSFiles() certs.Files {
	if c.tlsDir == "" {
		return c.tls
	}
	in := func(name string) string { return filepath.Join(c.tlsDir, name) }
	return certs.Files{CA: cmp.Or(c.tls.CA, in("ca.crt")), Cert: cmp.Or(c.tls.Cert, in("client.crt")), Key: cmp.Or(c.tls.Key, in("client.key"))}
}

// silence is how long a command waits for servers before it tells the user.
const silence = time.Second

// tellWaiting tells the user why nothing happens.
func (c *Connection) tellWaiting(w io.Writer) {
	fmt.Fprintf(w, "perdure: no server answers yet at %s; waiting for %v at most (--timeout)\n", c.Addresses, c.Timeout)
}

// listening returns the first address that accepts connections, or "".
func (c *Connection) listening(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.Canceled) {
		return "" // after an interruption the user does not want to wait
	}
	for _, a := range contexts.Addresses(c.Addresses) {
		// The timeout has passed already. This only finds out why no server answered.
		dialer := net.Dialer{Timeout: 200 * time.Millisecond}
		if conn, err := dialer.DialContext(context.WithoutCancel(ctx), "tcp", a); err == nil {
			_ = conn.Close() // it was only opened to see whether the port accepts connections
			return a
		}
	}
	return ""
}

// Run gives the command its action, which runs after [Connection.Check]. It returns the command.
func (c *Connection) Run(run func(cmd *cobra.Command, args []string) error) *cobra.Command {
	c.cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := c.Check(cmd); err != nil {
			return err
		}
		return run(cmd, args)
	}
	return c.cmd
}

// Action is what a command does with a client.
type Action func(ctx context.Context, c *client.Client, args []string) error

// RunCall is [Connection.Run] for a command that only makes a [Connection.Call].
func (c *Connection) RunCall(do Action) *cobra.Command { return c.runWith(c.Call, do) }

// RunWork is [Connection.Run] for a command that only does a [Connection.Work].
func (c *Connection) RunWork(do Action) *cobra.Command { return c.runWith(c.Work, do) }

// runWith names the client after the command.
func (c *Connection) runWith(call func(context.Context, string, func(context.Context, *client.Client) error) error, do Action) *cobra.Command {
	return c.Run(func(cmd *cobra.Command, args []string) error {
		return call(cmd.Context(), pathOf(cmd), func(ctx context.Context, cl *client.Client) error { return do(ctx, cl, args) })
	})
}

// Call connects, calls do, and closes the client. All of that must end within the timeout.
func (c *Connection) Call(ctx context.Context, name string, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.Work(ctx, name, do)
}

// Work is like Call, but do may take any time. The timeout only limits how long the client waits
// for servers that do not answer. Both show a [Meter], unless do starts a better one.
func (c *Connection) Work(ctx context.Context, name string, do func(context.Context, *client.Client) error) error {
	if line := c.line(); line != nil && !c.brief {
		defer line.meter(Step{What: strings.TrimPrefix(c.cmd.CommandPath(), "perdure ")}).End()
	}
	return c.CallLong(ctx, name, do)
}

// line returns the status line of the command's terminal, or nil.
func (c *Connection) line() *statusLine {
	if c.cmd == nil {
		return nil
	}
	if shared, ok := Unescaped(c.cmd.ErrOrStderr()).(*sharedWriter); ok {
		return shared.line
	}
	return nil
}

// CallLong is like Work without a meter, for commands that run until the user ends them.
func (c *Connection) CallLong(ctx context.Context, name string, do func(context.Context, *client.Client) error) error {
	cl, err := c.Open(ctx, name)
	if err != nil {
		return err
	}
	defer CloseClient(cl)
	return do(ctx, cl)
}

// CloseClient closes a client whose work is done. It ignores errors, because they no longer matter.
func CloseClient(c *client.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = c.Close(ctx)
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
