package realmcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

func editCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit",
		Short: "Edit the newest definition, and apply it",
		Long: "Opens the newest definition in the editor that VISUAL or EDITOR names. Then the command checks the\n" +
			"definition, shows what would change, asks, and applies it. If another definition was applied meanwhile, the\n" +
			"command merges both. You only have to edit lines that both have changed.\n\n" +
			"If you change nothing, nothing happens. If something fails, the command keeps your file, and says where.",
		Example: "  perdure realm edit\n" +
			"  EDITOR=\"code --wait\" perdure realm edit",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	yes := cli.YesFlag(cmd)
	how := applyFlags(cmd)
	owner := cli.EditFlags(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		if err := p.CheckYes(cmd, *yes); err != nil {
			return err
		}
		how.edit = owner.ApplyOptions(p)
		e := &editing{review: review{p: p, conn: conn, output: *output, yes: *yes, how: *how}, owner: owner}
		return e.run(cmd.Context())
	})
}

// editing is a definition that a user edits.
type editing struct {
	review
	owner    *cli.Owner
	path     string // of the user's file
	original []byte // the document of the revision from which the user began
}

func (e *editing) run(ctx context.Context) error {
	newest, err := e.newest(ctx)
	if err != nil {
		return err
	}
	if err := e.owner.Check(e.p, newest.Lock); err != nil {
		return err
	}
	e.base, e.original = newest.Revision, newest.Document
	if err := e.write(e.original); err != nil {
		return err
	}
	for merged := false; ; {
		if !merged {
			if err := e.openEditor(ctx); err != nil {
				return e.keep(err)
			}
		}
		text, err := e.read()
		switch {
		case err != nil:
			return e.keep(err)
		case len(bytes.TrimSpace(text)) == 0:
			return errors.Join(fmt.Errorf("the edited definition is empty, so nothing was changed"), os.Remove(e.path))
		case bytes.Equal(text, e.original):
			return errors.Join(e.unchanged("the definition is as it was"), os.Remove(e.path))
		}
		err = e.offer(ctx, text)
		merged = false
		switch {
		case err == nil:
			return os.Remove(e.path)
		case errors.Is(err, errEditAgain):
			continue
		case errors.Is(err, client.ErrRevisionConflict):
			if merged, err = e.merge(ctx, text); merged {
				continue
			}
		}
		if e.yes || ctx.Err() != nil || !e.again(err) {
			return e.keep(err)
		}
	}
}

// errEditAgain means that the user wants to edit the definition once more.
var errEditAgain = errors.New("edit again")

// offer checks a definition, shows it to the user, and applies it.
func (e *editing) offer(ctx context.Context, text []byte) error {
	f, err := ParseFile(e.path, text)
	if err != nil {
		return asInvalid(e.path, err)
	}
	f.Name = "edited definition"
	if err := e.plan(ctx, f); err != nil {
		return err
	}
	if !e.yes {
		switch e.p.Ask("Apply this? [y]es, [e]dit again, [N]o:") {
		case "y":
		case "e":
			return errEditAgain
		default:
			return errDeclined
		}
	}
	return e.apply(ctx, f)
}

// again reports an error, and asks whether the user wants to remedy it.
func (e *editing) again(err error) bool {
	if errors.Is(err, errDeclined) {
		return false
	}
	var invalid *cli.InvalidRealm
	if errors.As(err, &invalid) {
		for _, problem := range invalid.Problems {
			fmt.Fprintln(e.p.Stderr, problem.String())
		}
	}
	fmt.Fprintf(e.p.Stderr, "perdure: %s\n", cli.Describe(err).Message)
	return e.p.Ask("Edit again? [y/N]") == "y"
}

// keep says where the user's changes are. Without changes it removes the file.
func (e *editing) keep(err error) error {
	if text, e2 := e.read(); e2 == nil && bytes.Equal(text, e.original) {
		return errors.Join(err, os.Remove(e.path))
	}
	return fmt.Errorf("%w; your changes are in %s", err, usertext.Shown(e.path))
}

func (e *editing) newest(ctx context.Context) (newest *admin.Realm, err error) {
	err = e.conn.Call(ctx, "realm edit", func(ctx context.Context, c *client.Client) error {
		newest, err = admin.New(c).GetRealm(ctx, 0)
		return err
	})
	return newest, err
}

// write writes the user's file.
func (e *editing) write(text []byte) error {
	if e.path != "" {
		return os.WriteFile(e.path, text, 0o600)
	}
	f, err := os.CreateTemp("", "perdure-realm-*.yaml")
	if err != nil {
		return err
	}
	e.path = f.Name()
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// read returns the user's file. Editors may have changed its encoding and its line ends.
func (e *editing) read() ([]byte, error) {
	f, err := os.Open(e.path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(f, 2*realm.MaxDocument+8))
	if err != nil {
		return nil, err
	}
	decoded, err := usertext.Decode(text)
	if err != nil {
		return text, nil // ParseFile says what is wrong with it
	}
	if !bytes.ContainsRune(e.original, '\r') {
		decoded = bytes.ReplaceAll(decoded, []byte("\r\n"), []byte("\n"))
	}
	return decoded, nil
}

// openEditor opens the user's file, and returns when the editor has ended.
func (e *editing) openEditor(ctx context.Context) error {
	editor := e.p.Editor()
	// The editor decides what Ctrl-C means.
	ctx = context.WithoutCancel(ctx)
	cmd := exec.CommandContext(ctx, "sh", "-c", editor+` "$@"`, editor, e.path)
	if runtime.GOOS == "windows" {
		words := strings.Fields(editor)
		cmd = exec.CommandContext(ctx, words[0], append(words[1:], e.path)...)
	}
	cmd.Env, cmd.Stdin, cmd.Stderr = e.p.Environ, e.p.Stdin, cli.ForChild(e.p.Stderr)
	cmd.Stdout = cmd.Stderr // the output of this command may be JSON
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the editor %q failed, so nothing was changed: %w; set VISUAL or EDITOR to another one", editor, err)
	}
	return nil
}

// merge merges the user's changes with those of the newest revision. It returns false and the reason
// if the user must do so.
func (e *editing) merge(ctx context.Context, mine []byte) (bool, error) {
	newest, err := e.newest(ctx)
	if err != nil {
		return false, err
	}
	name := fmt.Sprintf("revision %v", usertext.Revision(newest.Revision))
	text, conflicts := merge(e.original, mine, newest.Document, name)
	e.base, e.original = newest.Revision, newest.Document
	if err := e.write(text); err != nil {
		return false, err
	}
	if conflicts > 0 {
		return false, cli.Failuref("REVISION_CONFLICT", "%s was applied meanwhile, and changed the same lines as you in %s; look for <<<<<<<, and keep what is right",
			name, cli.CountOf(conflicts, "place"))
	}
	fmt.Fprintf(e.p.Stderr, "perdure: %s was applied meanwhile; its changes and yours are merged\n", name)
	return true, nil
}
