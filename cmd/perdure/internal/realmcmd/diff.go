package realmcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// DiffView is the output of `realm diff -o json`.
type DiffView struct {
	From    string          `json:"from"` // a revision or a file; empty: before the first revision
	To      string          `json:"to"`
	Changes []client.Change `json:"changes"`
	Text    string          `json:"text,omitempty"` // with --text
}

// side is a definition that is compared.
type side struct {
	name     string
	document []byte
	parsed   *realm.Realm // nil: nothing is defined
	revision uint64       // 0 for a file
}

var number = regexp.MustCompile(`^[0-9]+(:[0-9]+)?$`)

// parseRevision reads an argument that names a revision.
func parseRevision(arg string) (revision uint64, ok bool) {
	if n, err := strconv.ParseUint(arg, 10, 64); err == nil { // a flag would take a leading 0 for octal
		return n, n != 0
	}
	ok = number.MatchString(arg) && (*usertext.Revision)(&revision).Set(arg) == nil
	return revision, ok && revision != 0
}

func diffCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff [REV] [REV|FILE]",
		Short: "Show the changes between two revisions, or from a revision to a file",
		Long: "Without arguments, the command shows what the newest revision has changed. With one revision it shows the\n" +
			"changes from that to the newest one, and with a file those from the newest revision to the file. The name\n" +
			"of a file that is a number needs a path, such as ./7. With --text the command compares the documents line\n" +
			"by line, comments included.",
		Example: "  perdure realm diff\n" +
			"  perdure realm diff 3\n" +
			"  perdure realm diff 3 5 --text\n" +
			"  perdure realm diff realm.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 2 {
				return cli.Usagef(cmd, "unknown argument %q; two revisions or files are enough", args[2])
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			names, _ := completeRevision(p)(cmd, args, prefix)
			return names, cobra.ShellCompDirectiveDefault // files, too
		},
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	text := cmd.Flags().Bool("text", false, "compare the documents line by line")
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		files := make([]*File, len(args))
		for i, arg := range args {
			if number.MatchString(arg) {
				continue
			}
			var err error
			if files[i], err = ReadValid(p, arg); err != nil {
				return err
			}
		}
		return conn.Call(cmd.Context(), "realm diff", func(ctx context.Context, c *client.Client) error {
			from, to, err := sides(ctx, cmd, c, args, files)
			if err != nil {
				return err
			}
			changes, err := changesBetween(ctx, c, from, to)
			if err != nil {
				return err
			}
			return printDiff(p, from, to, changes, *text, *output)
		})
	})
}

// sides returns the two definitions to compare. files has those of the arguments that are files.
func sides(ctx context.Context, cmd *cobra.Command, c *client.Client, args []string, files []*File) (from, to *side, err error) {
	list := make([]*side, len(args))
	for i, arg := range args {
		if files[i] != nil {
			f, err := files[i].stored(ctx, c, 0)
			if err != nil {
				return nil, nil, err
			}
			list[i] = &side{f.Name, f.data, f.Parsed, 0}
			continue
		}
		revision, ok := parseRevision(arg)
		if !ok {
			return nil, nil, cli.Usagef(cmd, "%s is not a revision; they count from 1", arg)
		}
		if list[i], err = revisionSide(admin.New(c).GetRealm(ctx, revision)); err != nil {
			return nil, nil, err
		}
	}
	if len(list) == 2 {
		return list[0], list[1], nil
	}
	newest, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	last, err := revisionSide(newest, nil)
	switch {
	case err != nil:
		return nil, nil, err
	case len(list) == 1 && files[0] == nil:
		return list[0], last, nil
	case len(list) == 1:
		return last, list[0], nil
	}
	previous, err := before(ctx, c, newest.Revision)
	if err != nil || previous == nil {
		return &side{}, last, err
	}
	from, err = revisionSide(previous, nil)
	return from, last, err
}

func revisionSide(r *admin.Realm, err error) (*side, error) {
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("revision %v", usertext.Revision(r.Revision))
	parsed, err := realm.ParseAccepted(name, r.Document)
	return &side{name, r.Document, parsed, r.Revision}, err
}

// changesBetween compares two sides. Between two revisions, a store in another cluster has moved only if the history says so.
func changesBetween(ctx context.Context, c *client.Client, from, to *side) ([]realm.Change, error) {
	if from.revision == 0 || to.revision <= from.revision || !realm.ChangesClusters(from.parsed, to.parsed) {
		return realm.Diff(from.parsed, to.parsed), nil
	}
	history, err := admin.New(c).RealmHistory(ctx, 0)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(history, func(r admin.RealmRevision) bool {
		return r.Moves && from.revision < r.Revision && r.Revision <= to.revision
	}) {
		return realm.Diff(from.parsed, to.parsed), nil
	}
	return realm.DiffWithoutMoves(from.parsed, to.parsed), nil
}

func printDiff(p *cli.Program, from, to *side, changes []realm.Change, text bool, output cli.Format) error {
	v := DiffView{From: from.name, To: to.name, Changes: []client.Change{}}
	for _, c := range changes {
		v.Changes = append(v.Changes, client.Change{Path: c.Path, Action: string(c.Action), Detail: c.Detail, Destroys: c.Destroys})
	}
	if text {
		v.Text = lineDiff(from, to)
		return p.Printf(output, v, "%s", usertext.ShownLines(v.Text))
	}
	return p.Print(output, v, func(w io.Writer) {
		if len(v.Changes) > 0 {
			rows := make([][]any, len(v.Changes))
			for i, c := range v.Changes {
				rows[i] = []any{c.Action, c.Path, c.Detail}
			}
			cli.PrintTable(w, []string{"action", "path", "detail"}, rows)
		}
		fmt.Fprintf(w, "from %s to %s: %s\n", usertext.Shown(cmp.Or(from.name, "nothing")), usertext.Shown(to.name), cli.CountOf(len(v.Changes), "change"))
	})
}

// lineDiff returns the differences of two documents as diff -u prints them.
func lineDiff(from, to *side) string {
	out := diff.Diff(from.name, from.document, to.name, to.document)
	_, out, _ = bytes.Cut(out, []byte("\n")) // the command line of diff
	return string(out)
}
