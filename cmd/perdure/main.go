package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/amqpcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/benchcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
	"github.com/perdure/perdure/cmd/perdure/internal/contextcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/democmd"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/groupcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/messagecmd"
	"github.com/perdure/perdure/cmd/perdure/internal/opscmd"
	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/tablecmd"
	"github.com/perdure/perdure/cmd/perdure/internal/tlscmd"
	"github.com/perdure/perdure/cmd/perdure/internal/topcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/usercmd"
)

// sameSignal is the time within which a repeated signal counts as the same one.
const sameSignal = 300 * time.Millisecond

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks the command to end, and a later one ends the process at once. One
	// Ctrl-C may arrive twice: from the terminal, and from the parent process, such as timeout(1).
	context.AfterFunc(ctx, func() { time.AfterFunc(sameSignal, stop) })
	p, out := cli.NewProgram(os.Args[1:], os.Stdin, os.Stdout, os.Stderr, os.Environ())
	os.Exit(execute(ctx, root(p), p, out))
}

// execute runs the command that the arguments of p select. It returns the exit code.
func execute(ctx context.Context, root *cobra.Command, p *cli.Program, out *cli.CheckedWriter) int {
	root.SetArgs(p.Args)
	root.SetIn(p.Stdin)
	root.SetOut(out)
	root.SetErr(p.Stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		err = out.Failed()
	}
	if err == nil {
		return cli.ExitOK
	}
	return p.Fail(cmd, err)
}

func root(p *cli.Program) *cobra.Command {
	root := p.Group(&cobra.Command{
		Use:   "perdure",
		Short: "Replicated, durable messaging",
		Long: "Perdure stores messages on several servers, until every durable that wants a message has\n" +
			"acknowledged it.\n\n" +
			"Each flag can also be set by the environment variable in brackets. The variable of a\n" +
			"repeatable flag holds a list with commas.\n" +
			"Exit status: 0 success, 1 failure, 2 usage error, 3 only a part was done,\n" +
			"4 something needs attention.",
		Example: "  perdure demo                           # watch a cluster lose its leader, and nothing else\n" +
			"  perdure dev                            # three servers on this machine, until Ctrl-C\n" +
			"  perdure durable create default d       # keeps the messages from now on\n" +
			"  perdure pub default hi                 # publishes one\n" +
			"  perdure browse default                 # only looks at it\n" +
			"  perdure sub default --durable d --ack  # receives and acknowledges it",
	})
	cli.Section(root, "Try it", democmd.Command(p), devcmd.Command(p), benchcmd.Command(p))
	cli.Section(root, "Messages", messagecmd.PubCommand(p), messagecmd.SubCommand(p), messagecmd.BrowseCommand(p), messagecmd.RequestCommand(p),
		messagecmd.DeadLetterCommand(p), messagecmd.MapCommand(p), tablecmd.Command(p), amqpcmd.Command(p))
	cli.Section(root, "The realm and its parts", realmcmd.Command(p), clustercmd.Command(p), messagecmd.StoreCommand(p), messagecmd.DurableCommand(p),
		realmcmd.EndpointCommand(p), clustercmd.LinkCommand(p), clustercmd.SiteCommand(p), messagecmd.ClientCommand(p), groupcmd.GroupCommand(p), groupcmd.LockCommand(p))
	cli.Section(root, "Servers and security", tlscmd.InitCommand(p), serverCommand(p), tlscmd.Command(p), usercmd.Command(p))
	cli.Section(root, "Monitoring", append(opscmd.Commands(p), clustercmd.StatusCommand(p), topcmd.Command(p), probeCommand(p))...)
	cli.Section(root, "Backups", clustercmd.BackupCommand(p), clustercmd.RestoreCommand(p), clustercmd.StateCommand(p))
	cli.Section(root, "This program", contextcmd.Command(p), p.VersionCommand(), p.CompletionCommand(), p.ManCommand())
	root.AddCommand(cli.ConnectionTopic())
	root.SetHelpCommand(p.HelpCommand())
	root.SetHelpCommandGroupID("This program")
	root.Version = cli.ReadVersion().Version
	root.SetVersionTemplate(cli.ReadVersion().String())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		err := p.FromEnvironment(cmd)
		p.NotesAsJSON(cmd)
		return err
	}
	p.CompleteNames(root, names)
	cli.Finish(root)
	return root
}
