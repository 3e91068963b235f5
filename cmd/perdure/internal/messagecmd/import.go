package messagecmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message/portable"
)

// importing is a run of perdure store import.
type importing struct {
	p              *cli.Program
	conn           *cli.Connection
	cluster, store string // cluster may be empty
	file           string // - is standard input
	options        importer.Options
	flags          string // the flags that the command to continue needs
	output         cli.Format
}

func storeImportCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import STORE {FILE | -}",
		Short: "Publish the messages of a file into a store",
		Long: "Publishes the messages of a file in order through the store's endpoint, and waits until all are\n" +
			"confirmed; - is standard input. The file is the output of store export or sub -o json, or your\n" +
			"own CSV. Each column of your own CSV is a field. Its type is string, unless the name ends with\n" +
			"another type, as in delay:int64 (or float64, bool, bytes, time). With --format objects the\n" +
			"members of each JSON object are the fields, and with --format lines each line is a body. The\n" +
			"first line that cannot be read ends the import. --dry-run reads the file, and shows its columns\n" +
			"and first message. --subject gives each message a subject, as perdure pub does.\n\n" +
			"An import of exported lines ends at the first one that no durable wants, so create the durables\n" +
			"first. Lines of map ls need --map.\n\n" +
			"An import that ends early leaves a session file, FILE.import or the one that --session names.\n" +
			"Run the same command again to continue: nothing is stored twice. The servers remember the\n" +
			"session for an hour. After that, --new-session continues behind the last confirmed message;\n" +
			"messages that were in flight may then be stored twice. Lines that a promotion has lost\n" +
			"are stored once, by this command or by cluster recover. If the store cannot take lost lines in that\n" +
			"way, the command names them, and --new-session publishes them again.\n\n" +
			"A store takes its own lines of site lost as cluster recover does: once, and only for their durables.\n" +
			"In a store with independent maps, each exported value is put into its map. If the map has another value\n" +
			"for that key, the import ends, unless you pass --overwrite.",
		Example: "  perdure store import flights flights.jsonl\n" +
			"  perdure store import flights flights.csv -o json\n" +
			"  perdure store import flights flights.csv --dry-run\n" +
			"  perdure store import flights routes.csv --subject 'flights.{origin}.{destination}'\n" +
			"  perdure store import flights - --format csv --session flights.import < flights.csv",
		Args: cli.ArgsBetween(2, 3, "STORE and FILE"), // the cluster may stand before them
	}
	var o importer.Options
	conn := cli.ConnectionFlags(cmd)
	format := cmd.Flags().String("format", "", "jsonl, csv, objects or lines; unless given, csv for .csv, .tsv and .tab files, and jsonl for others")
	cmd.Flags().Var((*separator)(&o.Separator), "separator", "separator of the cells of CSV: a character, or tab; detected unless given")
	cmd.Flags().StringVar((*string)(&o.Dialect.Quotes), "quotes", "", "what quotes mean in CSV: enclose a cell, or text; needed if they may join rows")
	cmd.Flags().StringVar((*string)(&o.Dialect.Backslashes), "backslashes", "", `what backslashes mean in CSV: escape, as in \N and \n of databases, or text`)
	cmd.Flags().BoolVar(&o.Dialect.RoundDecimals, "round-decimals", false, "round numbers that have more digits than a float64")
	cmd.Flags().StringVar(&o.Subject, "subject", "", subjectUsage)
	cmd.Flags().StringVar(&o.Session, "session", "", "file that records the progress; FILE.import unless given, none for -")
	cmd.Flags().BoolVar(&o.Again, "new-session", false, "continue under a new publisher session if the servers have forgotten the old one")
	cmd.Flags().BoolVar(&o.MustBeWanted, "must-be-wanted", false, wantedUsage)
	cmd.Flags().BoolVar(&o.DropUnwanted, "drop-unwanted", false, "let the store drop exported lines that no durable wants")
	cmd.Flags().StringVar(&o.Map, "map", "", "put each line into this map, under its key, instead of publishing it")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace the values that a map has for the keys of the file")
	cli.Alias(cmd, "new-session", "again")
	dryRun := cmd.Flags().Bool("dry-run", false, "only read the file, and show its columns and first message")
	output := cli.OutputFlag(cmd)
	cli.Choices(cmd, "format", "jsonl", "csv", "objects", "lines")
	cli.Choices(cmd, "quotes", string(portable.QuotesEnclose), string(portable.QuotesText))
	cli.Choices(cmd, "backslashes", string(portable.BackslashesEscape), string(portable.BackslashesText))
	return conn.Run(func(cmd *cobra.Command, args []string) (err error) {
		if len(args) == 2 {
			args = []string{"", args[0], args[1]}
		}
		if o.Format, err = portable.FindFormat(*format, args[2]); err != nil {
			return cli.Usagef(cmd, "--format %w", err)
		}
		if err := o.Dialect.Validate(); err != nil {
			return cli.Usagef(cmd, "--%w", err)
		}
		if _, err := subjectTemplate(cmd, o.Subject); err != nil {
			return err
		}
		o.Timeout = conn.Timeout
		r := &importing{
			p: p, conn: conn, cluster: args[0], store: args[1], file: args[2],
			options: o, flags: sameFlags(cmd, "new-session"), output: *output,
		}
		if *dryRun {
			return withImportFlags(r.check(cmd.Context()))
		}
		return withImportFlags(r.run(cmd.Context()))
	})
}

// separator is the value of --separator. 0 means that the import detects it.
type separator byte

func (s *separator) String() string {
	switch *s {
	case 0:
		return ""
	case '\t':
		return "tab"
	}
	return string(rune(*s))
}

// Set implements [pflag.Value].
func (s *separator) Set(text string) error {
	switch {
	case strings.EqualFold(text, "tab") || text == `\t`:
		text = "\t"
	case len(text) != 1 || !portable.ValidSeparator(text[0]):
		return fmt.Errorf("%q: it must be one character of ASCII, such as ';', or tab", text)
	}
	*s = separator(text[0])
	return nil
}

// Type implements [pflag.Value].
func (s *separator) Type() string { return "character" }

// formatFlags names the flags that may help to read a file.
var formatFlags = map[portable.Remedy]string{
	portable.TryCSV:       "; if the file is CSV, give --format csv",
	portable.TryJSONLines: "; give --format jsonl for what export printed, or --format objects to make each member a field",
	portable.TryObjects:   "; with --format objects each member becomes a field",
	portable.TryLines:     "; with --format lines each line becomes a body",
	portable.TrySeparator: "; name it with --separator",

	portable.TryQuotes:      "; give --quotes text if each line is a row, or --quotes enclose if the cell has several lines",
	portable.TryQuotesText:  "; if the quotes of this file are text, give --quotes text",
	portable.TryBackslashes: "; give --backslashes text, or --backslashes escape; PostgreSQL's COPY needs that and --quotes text",
	portable.TryRounding:    "; --round-decimals rounds all such numbers",
}

// withImportFlags adds to an error of the import the flag that may help.
func withImportFlags(err error) error {
	var wrong *importer.Error
	if !errors.As(err, &wrong) {
		return err
	}
	flag := ""
	var text *portable.Error
	switch {
	case wrong.Session:
		flag = " with --session"
	case wrong.NeedsMap:
		flag = " with --map"
	case wrong.Overwrites:
		flag = " with --overwrite"
	case errors.Is(wrong, client.ErrSessionUnknown):
		flag = "; continue behind the stored lines with --new-session, or remove the file to start again"
	case errors.As(wrong, &text):
		flag = formatFlags[text.Try]
	}
	return cli.Failuref(wrong.Reason, "%w", &reworded{strings.Replace(err.Error(), wrong.Message, wrong.Message+flag, 1), err})
}

// reworded is an error with another text.
type reworded struct {
	text string
	err  error
}

func (e *reworded) Error() string { return e.text }
func (e *reworded) Unwrap() error { return e.err }
