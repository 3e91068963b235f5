package messagecmd

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// fromStdin stands for standard input, in place of a file or a value.
const fromStdin = "-"

// valueFlag declares --from-file, which takes the place of an argument such as BODY.
func valueFlag(cmd *cobra.Command, argument string) *string {
	return cmd.Flags().String("from-file", "", "take one "+argument+" from this file, byte for byte; - is standard input")
}

// readValue returns all bytes of a file, or of standard input.
func readValue(p *cli.Program, path string) ([]byte, error) {
	in, name := p.Stdin, "standard input"
	if path != fromStdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in, name = f, path
	}
	value, err := io.ReadAll(io.LimitReader(in, message.HardMaxMessageSize+1))
	if len(value) > message.HardMaxMessageSize {
		return nil, cli.Failuref("MESSAGE_TOO_LARGE", "%s has more than %d bytes, the largest message", name, message.HardMaxMessageSize)
	}
	return value, err
}
