package main

import (
	"context"
	"io"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// run is the program as a function. It returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, environ []string) int {
	p, out := cli.NewProgram(args, stdin, stdout, stderr, environ)
	tree := root(p)
	defer dismantle(tree)
	return execute(ctx, tree, p, out)
}

// rootFor returns a tree of commands that lives until the end of a test.
func rootFor(t *testing.T, p *cli.Program) *cobra.Command {
	tree := root(p)
	t.Cleanup(func() { dismantle(tree) })
	return tree
}

// dismantle lets the garbage collector free most of a tree of commands. Cobra keeps each flag with a completion in a global map.
// Some of these flags refer to their command, and so they would keep the whole tree.
func dismantle(cmd *cobra.Command) {
	for _, below := range cmd.Commands() {
		dismantle(below)
	}
	flags := cmd.Flags()
	flags.VisitAll(func(f *pflag.Flag) { *f = pflag.Flag{} })
	*flags = pflag.FlagSet{}
	*cmd = cobra.Command{}
}
