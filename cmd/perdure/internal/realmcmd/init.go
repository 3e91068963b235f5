package realmcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// firstDefinition is what realm init writes. It stays valid if the user removes the signs # before its keys.
const firstDefinition = `# A realm definition. "perdure realm apply" replaces the whole definition of the servers by it.
# For production, use the keys that are comments here; "perdure doctor" says what is missing.
# Backups are a setting of the servers: give each --backup-to s3://BUCKET/PREFIX.

realm: shop
clusters:
  # Without the key "services", a new cluster gets one on each core server.
  - name: main
    stores:
      # A store keeps each message until all its durables have acknowledged it.
      - name: orders
        endpoint: true # clients use the name of the store, and may create durables
        # byte_limit: 1GiB # publishing beyond it is refused
        # maps: independent # a put reaches only its map
        # durables:
        #   - {name: billing, type: shared, max_deliveries: 5, dead_letter: failed}
      # - {name: failed, byte_limit: 1GiB} # keeps the messages that could not be processed
`

func initCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Write a first definition, with comments",
		Long: "Writes a definition with one cluster and one store to FILE, by default realm.yaml, or for - to standard\n" +
			"output. The command needs no server, and never replaces a file. For new servers, perdure init writes\n" +
			"a secured definition together with their certificates and configurations.",
		Example: "  perdure realm init first.yaml\n" +
			"  perdure realm init -",
		Args: cli.ArgsBetween(0, 1, "FILE"),
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		view := struct {
			File     string `json:"file"`
			Document string `json:"document"`
		}{"realm.yaml", firstDefinition}
		if len(args) > 0 {
			view.File = args[0]
		}
		if view.File == "-" {
			return p.Printf(*output, view, "%s", firstDefinition)
		}
		if err := createFile(view.File, firstDefinition); err != nil {
			return err
		}
		return p.Printf(*output, view, "wrote %s; edit it, and see what it would change with: perdure realm plan %s\n",
			usertext.Shown(view.File), cli.ShellQuote(view.File))
	}
	return cmd
}

// createFile writes a file that does not exist yet. It leaves none after an error.
func createFile(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already, and was not changed; give another FILE", usertext.Shown(name))
	} else if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}
