package devcmd

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/realm"
)

// The users of a dev with --secure. admin may do everything, and alice what a program needs.
const (
	adminUser   = "admin"
	programUser = "alice"
)

// rights are the section security of such a dev.
const rights = `security:
  users:
    - name: admin
      allow:
        - {may: [write-realm]}
        - {may: [administer], clusters: ['*']}
        - {may: [publish, subscribe, create-durables, browse], endpoints: ['*']}
    - name: alice
      allow:
        - {may: [publish, subscribe, create-durables], endpoints: ['*']}
`

const (
	authorityValid   = 10 * 365 * 24 * time.Hour
	certificateValid = 365 * 24 * time.Hour
)

// security has the files of a dev with --secure: certificates, and the passwords of its users. A nil
// security is that of another dev.
type security struct {
	dir      string
	tls      *tls.Config
	password string // of admin
}

func securityDir(dir string) string { return filepath.Join(dir, "tls") }

// readSecurity returns nil if the dev in dir is not a secured one.
func readSecurity(dir string) (*security, error) {
	s := &security{dir: securityDir(dir)}
	if _, err := os.Stat(s.dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var err error
	if s.tls, err = (certs.Files{CA: s.file("ca.crt")}).Client(); err == nil {
		s.password, err = cli.ReadSecret(s.passwordFile(adminUser))
	}
	if err != nil {
		return nil, fmt.Errorf("the dev in %s is secured, and its files cannot be read: %w", dir, err)
	}
	return s, nil
}

func (s *security) file(name string) string         { return filepath.Join(s.dir, name) }
func (s *security) passwordFile(user string) string { return s.file(user + ".password") }

// secure creates the missing files of a secured dev, and new certificates for its servers.
func secure(dir string, nodes []*fleet.Node) (*security, error) {
	path := securityDir(dir)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	defer root.Close() // its files are already synced
	for _, user := range []string{adminUser, programUser} {
		if _, err := root.Stat(user + ".password"); errors.Is(err, fs.ErrNotExist) {
			err = wholefile.Write(root, user+".password", []byte(rand.Text()+"\n"))
			if err != nil {
				return nil, err
			}
		}
	}
	for _, authority := range []string{"ca", "peer-ca"} {
		a, err := authorityIn(root, authority)
		if err != nil {
			return nil, fmt.Errorf("%s: %w; remove that directory to create new files", path, err)
		}
		for _, n := range nodes {
			made, err := a.Issue(certs.Subject{Name: n.Name, Hosts: []string{"127.0.0.1", "localhost"}}, time.Now(), certificateValid)
			if err != nil {
				return nil, err
			}
			name := n.Name + "-" + strings.TrimSuffix(authority, "ca")
			if err := errors.Join(wholefile.Write(root, name+"server.key", made.Key), wholefile.Write(root, name+"server.crt", made.Cert)); err != nil {
				return nil, err
			}
		}
	}
	s, err := readSecurity(dir)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		n.TLS = s.tls
		for _, f := range []struct{ flag, file string }{
			{"tls-cert", n.Name + "-server.crt"}, {"tls-key", n.Name + "-server.key"}, // without tls-ca, clients need no certificate
			{"peer-tls-cert", n.Name + "-peer-server.crt"}, {"peer-tls-key", n.Name + "-peer-server.key"}, {"peer-tls-ca", "peer-ca.crt"},
		} {
			n.More = append(n.More, "--"+f.flag, s.file(f.file))
		}
	}
	return s, nil
}

// authorityIn returns the authority in a directory. It creates one if the directory has none.
func authorityIn(root *os.Root, name string) (*certs.Authority, error) {
	cert, err := root.ReadFile(name + ".crt")
	if errors.Is(err, fs.ErrNotExist) {
		a, pair, err := certs.NewAuthority("perdure dev "+name, time.Now(), authorityValid)
		if err == nil {
			err = errors.Join(wholefile.Write(root, name+".key", pair.Key), wholefile.Write(root, name+".crt", pair.Cert))
		}
		return a, err
	} else if err != nil {
		return nil, err
	}
	key, err := root.ReadFile(name + ".key")
	if err != nil {
		return nil, err
	}
	return certs.ParseAuthority(certs.Pair{Cert: cert, Key: key})
}

// options are those with which dev itself connects.
func (s *security) options() []client.Option {
	if s == nil {
		return nil
	}
	return []client.Option{client.WithTLS(s.tls), client.WithCredentials(client.Password(adminUser, s.password))}
}

// connect connects to the servers of a dev in dir.
func connect(ctx context.Context, dir, addresses string, more ...client.Option) (*client.Client, error) {
	s, err := readSecurity(dir)
	if err != nil {
		return nil, err
	}
	options := append(s.options(), client.WithName("perdure dev"), client.WithLogger(slog.New(slog.DiscardHandler)))
	return client.Connect(ctx, addresses, append(options, more...)...)
}

// checkRights refuses a definition with which dev could not work any more.
func checkRights(f *realmcmd.File) error {
	if f == nil {
		return nil
	}
	if r := f.Parsed.Security; r != nil && r.Allows(realm.Subject{Name: adminUser}, realm.MayWriteRealm, realm.Object{}) {
		return nil
	}
	return fmt.Errorf("%s: with --secure, the definition needs a user %s that may change it; for example:\n\n%s", f.Name, adminUser, rights)
}

// addUsers gives the users their passwords, unless they have one already.
func (s *security) addUsers(ctx context.Context, c *client.Client) error {
	there, err := admin.New(c).Users(ctx)
	if err != nil {
		return err
	}
	has := map[string]bool{}
	for _, u := range there.Users {
		has[u.Name] = u.Password
	}
	for _, user := range []string{adminUser, programUser} {
		if has[user] {
			continue
		}
		password, err := cli.ReadSecret(s.passwordFile(user))
		if err != nil {
			return err
		}
		if _, err := admin.New(c).AddUser(ctx, user, password); err != nil {
			return err
		}
	}
	return nil
}

// addRights adds the section security to a definition of an earlier dev that has none.
func addRights(ctx context.Context, c *client.Client) error {
	now, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return err
	}
	r, err := realm.ParseAccepted("the realm", now.Document)
	if err != nil || r.Security != nil {
		return err
	}
	document := strings.TrimRight(string(now.Document), "\n") + "\n" + rights
	if _, err := c.Admin().ApplyRealm(ctx, []byte(document), "perdure dev --secure", client.IfRevision(now.Revision)); err != nil {
		return fmt.Errorf("add the section security to the realm definition: %w; give a definition with it: --realm FILE", err)
	}
	return nil
}

// hints returns the variables with which other terminals connect.
func (s *security) hints() string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("  export PERDURE_CLIENT_TLS_CA=%s\n  export PERDURE_CLIENT_USER=%s PERDURE_CLIENT_PASSWORD_FILE=%s\n",
		cli.ShellQuote(s.file("ca.crt")), adminUser, cli.ShellQuote(s.passwordFile(adminUser)))
}

// afterword says who else can log in.
func (s *security) afterword() string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("\nUser %s may only publish, subscribe and create durables; the password is in %s.\n", programUser, s.passwordFile(programUser))
}
