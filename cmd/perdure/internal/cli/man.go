package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ManCommand returns the command man.
func (p *Program) ManCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write a man page for each command",
		Long: "Writes perdure.1, perdure-server.1 and so on into DIR, which it creates if necessary.\n" +
			"The pages have the date of SOURCE_DATE_EPOCH, or that of today.",
		Example: "  perdure man ~/.local/share/man/man1",
		Args:    OneArg("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			date := time.Now()
			if epoch := p.Variable("SOURCE_DATE_EPOCH"); epoch != "" {
				seconds, err := strconv.ParseInt(epoch, 10, 64)
				if err != nil {
					return Usagef(cmd, "environment: SOURCE_DATE_EPOCH: %q: it must be the seconds since 1970", epoch)
				}
				date = time.Unix(seconds, 0)
			}
			n, err := writeManPages(args[0], cmd.Root(), date)
			if err != nil {
				return fmt.Errorf("write man pages: %w", err)
			}
			_, err = fmt.Fprintf(p.Stdout, "wrote %s into %s\n", CountOf(n, "page"), Cell(args[0]))
			return err
		},
	}
}

// writeManPages writes the pages of cmd and of the commands below it, and returns their number.
func writeManPages(dir string, cmd *cobra.Command, date time.Time) (int, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return 0, err
	}
	if err := os.WriteFile(filepath.Join(dir, manName(cmd)+".1"), []byte(manPage(cmd, date)), 0o644); err != nil {
		return 0, err
	}
	pages := 1
	for _, below := range availableCommands(cmd) {
		n, err := writeManPages(dir, below, date)
		if err != nil {
			return 0, err
		}
		pages += n
	}
	return pages, nil
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage returns the help of a command as roff. The generator of cobra would read the help as
// Markdown, which changes * and _ in it.
func manPage(cmd *cobra.Command, date time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 %s \"Perdure %s\" \"Perdure Manual\"\n", roff(strings.ToUpper(manName(cmd))), date.UTC().Format(time.DateOnly), roff(cmd.Root().Version))
	b.WriteString(".nh\n.ad l\n") // a hyphenated flag or variable could not be copied
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(manName(cmd)), roff(cmd.Short))
	use := strings.TrimPrefix(cmd.UseLine(), cmd.CommandPath())
	below := availableCommands(cmd)
	fmt.Fprintf(&b, ".SH SYNOPSIS\n")
	if len(below) == 0 || cmd.HasAvailableLocalFlags() {
		fmt.Fprintf(&b, "\\fB%s\\fR%s\n", roff(cmd.CommandPath()), roff(use))
	}
	if len(below) > 0 {
		fmt.Fprintf(&b, ".br\n\\fB%s\\fR COMMAND ...\n", roff(cmd.CommandPath()))
	}
	if cmd.Long != "" {
		b.WriteString(".SH DESCRIPTION\n")
		manProse(&b, cmd.Long)
	}
	if len(below) > 0 {
		b.WriteString(".SH COMMANDS\n")
	}
	for _, c := range below {
		fmt.Fprintf(&b, ".TP\n\\fB%s\\fR(1)\n%s\n", roff(manName(c)), roff(c.Short))
	}
	manFlags(&b, "OPTIONS", cmd, false)
	manFlags(&b, "CONNECTION OPTIONS", cmd, true)
	if cmd.Example != "" {
		b.WriteString(".SH EXAMPLES\n.EX\n")
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			b.WriteString(roff(strings.TrimPrefix(line, "  ")) + "\n")
		}
		b.WriteString(".EE\n")
	}
	var above []string
	cmd.VisitParents(func(c *cobra.Command) { above = append(above, `\fB`+roff(manName(c))+`\fR(1)`) })
	if len(above) > 0 {
		fmt.Fprintf(&b, ".SH SEE ALSO\n%s\n", strings.Join(above, ", "))
	}
	return b.String()
}

// manProse writes paragraphs. Indented lines, such as lists and tables, keep their layout.
func manProse(b *strings.Builder, text string) {
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		switch {
		case line == "":
			b.WriteString(".PP\n")
		case line[0] == ' ':
			b.WriteString(".nf\n" + roff(line) + "\n.fi\n")
		default:
			b.WriteString(roff(line) + "\n")
		}
	}
}

// manFlags writes a section with the flags for the connection, or with the others.
func manFlags(b *strings.Builder, title string, cmd *cobra.Command, connection bool) {
	heading := ".SH " + title + "\n"
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, shared := f.Annotations[forConnection]; shared != connection || f.Hidden || f.Name == "help" {
			return
		}
		name := `\fB` + roff("--"+f.Name) + `\fR`
		if f.Shorthand != "" {
			name = `\fB` + roff("-"+f.Shorthand) + `\fR, ` + name
		}
		value, usage := pflag.UnquoteUsage(f)
		if value != "" {
			name += ` \fI` + roff(value) + `\fR`
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		fmt.Fprintf(b, "%s.TP\n%s\n%s\n", heading, name, roff(strings.ReplaceAll(usage, "\n", " ")))
		heading = ""
	})
}

// roff escapes a line, so that man shows it as it is. Otherwise a formatter may replace quotes
// and hyphens by characters that a shell does not understand.
func roff(line string) string {
	var b strings.Builder
	if strings.HasPrefix(line, ".") {
		b.WriteString(`\&`)
	}
	for _, r := range line {
		if escaped, ok := roffEscapes[r]; ok {
			b.WriteString(escaped)
		} else if r > '~' {
			fmt.Fprintf(&b, `\[u%04X]`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

var roffEscapes = map[rune]string{'\\': `\e`, '-': `\-`, '\'': `\(aq`, '"': `\(dq`, '`': `\(ga`, '^': `\(ha`, '~': `\(ti`}
