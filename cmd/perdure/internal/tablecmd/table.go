package tablecmd

import (
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Command returns perdure table.
func Command(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "table",
		Short: "Serve and query live tables",
		Long: "A live table has the newest message of each key of a store. Table servers keep it in memory. A query gets\n" +
			"a snapshot, and then the changes. A front end distributes queries, and moves them when a table server fails.",
		Example: "  perdure table serve flights --key origin\n" +
			"  perdure table query 127.0.0.1:7500",
	})
	cmd.AddCommand(serveCommand(p), frontCommand(p), queryCommand(p))
	return cmd
}

// newLogger returns a logger that writes warnings to standard error.
func newLogger(p *cli.Program, output cli.Format) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelWarn}
	if output == cli.FormatJSON {
		return slog.New(slog.NewJSONHandler(cli.ForJSON(p.Stderr), options))
	}
	return slog.New(slog.NewTextHandler(p.Stderr, options))
}
