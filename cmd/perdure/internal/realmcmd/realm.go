package realmcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// File is a valid realm definition from a file.
type File struct {
	Name   string
	data   []byte       // the document to send; without short forms, servers of every version read it alike
	Parsed *realm.Realm // a cluster that lists no services has none here
}

// Command returns perdure realm.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "realm",
		Short: "Check, plan, apply, edit and show the realm definition",
		Long: "The realm definition says which clusters, services, stores, durables and endpoints exist.\n" +
			"It is one YAML or JSON document; FILE may be - for standard input.",
		Example: "  perdure realm validate realm.yaml\n" +
			"  perdure realm plan realm.yaml\n" +
			"  perdure realm apply realm.yaml",
	})
	cmd.AddCommand(initCommand(p), realmValidateCommand(p), realmPlanCommand(p), realmApplyCommand(p), realmGetCommand(p), realmCoreCommand(p), realmReadOnlyCommand(p, true), realmReadOnlyCommand(p, false), realmForceQuorumCommand(p),
		historyCommand(p), realmCanICommand(p), diffCommand(p), rollbackCommand(p), editCommand(p), lockCommand(p), unlockCommand(p), fmtCommand(p), schemaCommand(p), upgradeCommand(p))
	return cmd
}

// readFile reads and checks a definition. It returns nil if path is empty. The error of an invalid
// definition is a *realm.Problems.
func readFile(p *cli.Program, path string) (*File, error) {
	if path == "" {
		return nil, nil
	}
	typed, err := readTyped(p, path)
	if err != nil {
		return nil, err
	}
	if path == "-" {
		path = "stdin"
	}
	return ParseFile(path, typed)
}

// ParseFile checks a document, and returns it as a file.
func ParseFile(name string, document []byte) (*File, error) {
	parsed, data, err := realm.ReadOffline(name, document)
	return &File{Name: name, data: data, Parsed: parsed}, err
}

// Document returns the text of the file.
func (f *File) Document() []byte { return f.data }

// stored returns the file as the servers would store it: with its short forms written out. It replaces
// the given revision; 0 means the newest.
func (f *File) stored(ctx context.Context, c *client.Client, revision uint64) (*File, error) {
	if !f.Parsed.HasShortForms() {
		return f, nil
	}
	var site realm.Site
	core, err := admin.New(c).CoreServers(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range core.Servers {
		if !s.Leaving {
			site.Core = append(site.Core, s.Name)
		}
	}
	status, err := c.Admin().BriefStatus(ctx, true)
	if err != nil {
		return nil, err
	}
	site.SafeDefaults = status.Level >= safeLevel
	present, err := admin.New(c).GetRealm(ctx, revision)
	if err == nil {
		site.Document = present.Document
		site.Present, err = realm.ParseAccepted("the present definition", present.Document)
	}
	if err != nil && !errors.Is(err, client.ErrInvalidArgument) { // the argument is invalid if the realm has no definition yet
		return nil, err
	}
	parsed, data, err := site.Read(f.Name, f.data)
	return &File{Name: f.Name, data: data, Parsed: parsed}, asInvalid(f.Name, err)
}

// asInvalid turns the problems of a definition into a *cli.InvalidRealm. It returns other errors unchanged.
func asInvalid(file string, err error) error {
	if problems, ok := errors.AsType[*realm.Problems](err); ok {
		return &cli.InvalidRealm{File: file, Problems: *problems}
	}
	return err
}

// readTyped returns the bytes of a definition.
func readTyped(p *cli.Program, path string) ([]byte, error) {
	in := p.Stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("realm definition: %w", err)
		}
		defer file.Close() // it was only read
		in = file
	}
	// UTF-16 takes up to twice the bytes. With a little more, a document that is too large is
	// recognised as such.
	typed, err := io.ReadAll(io.LimitReader(in, 2*realm.MaxDocument+8))
	if err != nil {
		return nil, fmt.Errorf("realm definition: %w", err)
	}
	return typed, nil
}

func realmValidateCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "validate FILE",
		Short: "Check a definition without a server",
		Long: "Prints each problem on a line, as FILE:LINE:COL: PATH: problem; remedy. The command ends with 1 if\n" +
			"the definition has errors, and with 0 if it only has warnings.",
		Example: "  perdure realm validate realm.yaml\n" +
			"  perdure realm validate -o json - < realm.yaml",
		Args: cli.OneArg("FILE"),
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		f, err := readFile(p, args[0])
		var problems *realm.Problems
		if err != nil && !errors.As(err, &problems) {
			return err
		}
		list := realm.Problems{}
		if problems != nil {
			list = *problems
		} else {
			list = append(list, f.Parsed.Warnings()...)
		}
		if *output == cli.FormatJSON {
			result := struct {
				Valid    bool             `json:"valid"`
				Problems []client.Problem `json:"problems"`
			}{problems == nil, cli.ClientProblems(list)}
			if err := p.WriteJSON(p.Stdout, result); err != nil {
				return err
			}
		} else {
			for _, problem := range list {
				fmt.Fprintln(p.Stdout, usertext.Shown(problem.String()))
			}
		}
		if problems != nil {
			return &cli.AlreadyReported{Err: err}
		}
		if *output == cli.FormatTable {
			fmt.Fprintf(p.Stdout, "%s: valid: realm %s, %s, %s\n",
				usertext.Shown(f.Name), usertext.Shown(f.Parsed.Name), cli.CountOf(len(f.Parsed.Clusters), "cluster"), cli.CountOf(len(f.Parsed.Endpoints), "endpoint"))
		}
		return nil
	}
	return cmd
}

func realmPlanCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan FILE",
		Short: "Show what applying a definition would change",
		Long: "Shows each change. For each deletion it also shows how many messages are stored, and how many are\n" +
			"pending on durables, including those that subscribers created. For each new, moved or changed\n" +
			"service it shows about how much data is copied from the leader to which server.",
		Example: "  perdure realm plan realm.yaml\n" +
			"  perdure realm plan realm.yaml -o json",
		Args: cli.OneArg("FILE"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		f, err := ReadValid(p, args[0])
		if err != nil {
			return err
		}
		return conn.Call(cmd.Context(), "realm plan", func(ctx context.Context, c *client.Client) error {
			return printPlan(ctx, p, c, f, *output)
		})
	})
}

// printPlan prints what applying a file would change.
func printPlan(ctx context.Context, p *cli.Program, c *client.Client, f *File, output cli.Format) error {
	seen, err := planImpact(ctx, c, f)
	if err != nil {
		return err
	}
	if err := printChanges(p, f.Name, "the plan starts from", seen, output); err != nil {
		return err
	}
	if output == cli.FormatTable && seen.refusal(f.Name) != nil {
		fmt.Fprintln(p.Stderr, "perdure: applying it would delete messages; realm apply refuses that without --allow-delete")
	}
	if output == cli.FormatTable && seen.opens() {
		fmt.Fprintln(p.Stderr, "perdure: applying it would remove all permissions; realm apply refuses that without --allow-open")
	}
	return nil
}

func realmApplyCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Apply a definition to the realm",
		Long: "Applies a definition, and waits until every cluster has adopted it. The exit status is 3 if a cluster\n" +
			"still works with an earlier one after --timeout.\n" +
			"With --expected-revision the command changes nothing if another definition was applied meanwhile.\n\n" +
			"Applying deletes everything that the definition omits. Without --allow-delete the command refuses\n" +
			"to delete stored messages. It also refuses if it cannot look up whether there are any. Without\n" +
			"--allow-open it refuses to remove the section security.",
		Example: "  perdure realm apply realm.yaml\n" +
			"  perdure realm apply realm.yaml --expected-revision 7\n" +
			"  perdure realm apply realm.yaml --no-wait\n" +
			"  perdure realm apply realm.yaml --allow-delete",
		Args: cli.OneArg("FILE"),
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	expected := new(uint64)
	cmd.Flags().Var((*usertext.Revision)(expected), "expected-revision", "apply only if this is the newest revision")
	_ = cmd.RegisterFlagCompletionFunc("expected-revision", completeRevision(p))
	how := applyFlags(cmd)
	owner := cli.EditFlags(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only show the changes, as perdure realm plan does")
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		f, err := ReadValid(p, args[0])
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("expected-revision") {
			how.revision = expected
		}
		how.edit = owner.ApplyOptions(p)
		return conn.Call(cmd.Context(), "realm apply", func(ctx context.Context, c *client.Client) error {
			if *dryRun {
				return printPlan(ctx, p, c, f, *output)
			}
			defer p.Meter(cli.Step{What: "applying " + f.Name, Note: "waiting for the clusters"}).End()
			applied, err := Apply(ctx, c, f, *how)
			if err != nil {
				return err
			}
			return printChanges(p, f.Name, "applied as", applied, *output)
		})
	})
}

// ReadValid reads a definition. It returns nil if path is empty. The error of an invalid definition
// is a *cli.InvalidRealm. Commands call it before they connect, because these errors need no server.
func ReadValid(p *cli.Program, path string) (*File, error) {
	f, err := readFile(p, path)
	return f, asInvalid(path, err)
}

// RealmView is the output of `realm get -o json`.
type RealmView struct {
	Revision  uint64           `json:"revision"`
	AppliedAt string           `json:"applied_at"`
	File      string           `json:"file"`
	Document  string           `json:"document"`
	Lock      *admin.RealmLock `json:"lock,omitempty"`
}

// resolve returns a definition with all its defaults.
func resolve(r *admin.Realm) ([]byte, error) {
	parsed, err := realm.ParseAccepted(fmt.Sprintf("revision %v", usertext.Revision(r.Revision)), r.Document)
	if err != nil {
		return nil, err
	}
	return realm.Marshal(parsed)
}

func realmGetCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get",
		Short: "Print the definition as it was applied",
		Long: "Short forms are written out. With --resolved the command prints every value, defaults included, in the\n" +
			"order of the documentation. That document has no comments.",
		Example: "  perdure realm get > realm.yaml\n" +
			"  perdure realm get --revision 3\n" +
			"  perdure realm get --resolved\n" +
			"  perdure realm get -o json",
		Args: cli.NoArgs,
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	revision := new(uint64)
	cmd.Flags().Var((*usertext.Revision)(revision), "revision", "which revision; 0 is the newest")
	resolved := cmd.Flags().Bool("resolved", false, "write out all defaults")
	_ = cmd.RegisterFlagCompletionFunc("revision", completeRevision(p))
	return conn.RunCall(func(ctx context.Context, c *client.Client, _ []string) error {
		r, err := admin.New(c).GetRealm(ctx, *revision)
		if err != nil {
			return err
		}
		if *resolved {
			if r.Document, err = resolve(r); err != nil {
				return err
			}
		}
		return p.Printf(*output, RealmView{r.Revision, r.AppliedAt, r.File, string(r.Document), r.Lock}, "%s", r.Document)
	})
}
