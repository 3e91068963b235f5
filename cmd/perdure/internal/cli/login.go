package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/client"
)

// login has the values of --user, --password-file, --token-file and --plain-login.
type login struct {
	user, passwordFile, tokenFile string
	plain                         bool
}

func (l *login) flags(f *pflag.FlagSet) {
	f.StringVar(&l.user, "user", "", "log in as this user, with the password from --password-file, PERDURE_CLIENT_PASSWORD or the terminal")
	f.StringVar(&l.passwordFile, "password-file", "", "file with the password of --user, which is read again for each call")
	f.StringVar(&l.tokenFile, "token-file", "", "log in with the bearer token in this file, which is read again for each call")
	f.BoolVar(&l.plain, "plain-login", false, "send the password to another machine also without TLS, where others can read it")
}

// passwordKey is the key of the context in which FromEnvironment puts PERDURE_CLIENT_PASSWORD. There is no
// flag for it, because other users of the machine can read the arguments of a process.
type passwordKey struct{}

const passwordVariable = "PERDURE_CLIENT_PASSWORD"

func (p *Program) rememberPassword(cmd *cobra.Command) {
	password := p.Variable(passwordVariable)
	if ctx := cmd.Context(); ctx != nil && password != "" && cmd.Flags().Lookup("user") != nil {
		cmd.SetContext(context.WithValue(ctx, passwordKey{}, password))
	}
}

// credentials returns the credentials for a command; nil if there are none. ask says whether the user
// can be asked for the password.
func (l *login) credentials(ctx context.Context, cmd *cobra.Command, ask bool) (*client.Credentials, error) {
	switch {
	case l.tokenFile != "" && l.user != "":
		return nil, Usagef(cmd, "--user and --token-file: give one of them (also with PERDURE_CLIENT_USER and PERDURE_CLIENT_TOKEN_FILE)")
	case l.tokenFile != "":
		if _, err := ReadSecret(l.tokenFile); err != nil { // say so before connecting
			return nil, fmt.Errorf("--token-file: %w", err)
		}
		c := client.TokenSource(func(context.Context) (string, error) { return readToken(l.tokenFile) })
		return &c, nil
	case l.user == "" && l.passwordFile != "":
		return nil, Usagef(cmd, "--password-file: give --user too")
	case l.user == "":
		return nil, nil
	}
	password, err := l.password(ctx, cmd, ask)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(l.passwordFile); err != nil || !info.Mode().IsRegular() { // a pipe has its content only once
		return new(client.Password(l.user, password)), nil
	}
	return new(client.PasswordSource(l.user, following(l.passwordFile, password))), nil
}

// following returns the source of the password in a file. It keeps the last password while the file is missing or empty, as during an update.
func following(file, first string) func(context.Context) (string, error) {
	var last atomic.Pointer[string]
	last.Store(&first)
	return func(context.Context) (string, error) {
		if password, err := ReadSecret(file); err == nil {
			last.Store(&password)
		}
		return *last.Load(), nil
	}
}

func (l *login) password(ctx context.Context, cmd *cobra.Command, ask bool) (string, error) {
	if l.passwordFile != "" {
		password, err := ReadSecret(l.passwordFile)
		if err != nil {
			return "", fmt.Errorf("--password-file: %w", err)
		}
		if ask { // otherwise a shell completes a word, or the command has connected before
			WarnOfPassword(cmd, l.passwordFile, password)
		}
		return password, nil
	}
	if password, ok := cmd.Context().Value(passwordKey{}).(string); ok {
		return password, nil
	}
	if ask {
		password, err := AskPassword(ctx, cmd, "Password of "+l.user+": ")
		if !errors.Is(err, ErrNoTerminal) {
			return password, err
		}
	}
	return "", Usagef(cmd, "there is no password for --user %s: give --password-file, set %s, or type it on a terminal", l.user, passwordVariable)
}
