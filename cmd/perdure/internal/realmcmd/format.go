package realmcmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/realm"
)

// FormatView is the output of `realm fmt -o json`.
type FormatView struct {
	File      string `json:"file"`
	Canonical bool   `json:"canonical"` // the file was in canonical form
	Document  string `json:"document"`  // in canonical form
}

func fmtCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fmt FILE",
		Short: "Print a definition in its canonical form",
		Long: "The canonical form has its keys in the order of the documentation, two spaces for each level, no unnecessary\n" +
			"quotes, UTF-8 and line feeds. Comments, single empty lines and the meaning remain. The command needs no\n" +
			"server.",
		Example: "  perdure realm fmt realm.yaml\n" +
			"  perdure realm fmt -w realm.yaml\n" +
			"  perdure realm fmt --check realm.yaml",
		Args: cli.OneArg("FILE"),
	}
	output := cli.OutputFlag(cmd)
	check := cmd.Flags().Bool("check", false, "print nothing; end with 1 if the file is not in canonical form")
	write := cmd.Flags().BoolP("write", "w", false, "change the file instead of printing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		if *write && (*check || name == "-") {
			return cli.Usagef(cmd, "--write needs a file, and no --check")
		}
		typed, err := readTyped(p, name)
		if err != nil {
			return err
		}
		if name == "-" {
			name = "stdin"
		}
		text, err := realm.Format(name, typed)
		if err != nil {
			return asInvalid(name, err)
		}
		same := bytes.Equal(text, typed)
		if *write && !same {
			if err := overwrite(args[0], text); err != nil {
				return err
			}
		}
		switch {
		case *output == cli.FormatJSON:
			err = p.WriteJSON(p.Stdout, FormatView{name, same, string(text)})
		case !*check && !*write:
			_, err = p.Stdout.Write(text)
		}
		if err == nil && *check && !same {
			return cli.Failuref(cli.ReasonDifferent, "%s is not in canonical form; perdure realm fmt -w changes that", usertext.Shown(name))
		}
		return err
	}
	return cmd
}

// overwrite replaces the content of a file, as a whole or not at all. The file keeps its permissions.
func overwrite(name string, text []byte) error {
	name, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	return wholefile.Replace(name, text, info.Mode().Perm())
}

func schemaCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print a JSON Schema of realm definitions, for editors",
		Long: "Editors use the schema to complete keys, and to mark mistakes. perdure realm validate finds more of them.\n" +
			"Many editors read this comment at the beginning of a definition:\n" +
			"  # yaml-language-server: $schema=realm.schema.json",
		Example: "  perdure realm schema > realm.schema.json",
		Args:    cli.NoArgs,
	}
	cli.OutputFlag(cmd) // the schema is JSON in any case
	cmd.RunE = func(*cobra.Command, []string) error {
		text, err := realm.Schema()
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(p.Stdout, string(text))
		return err
	}
	return cmd
}
