package messagecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// ReplyView is the output of `request -o json`. Its keys are those of [MessageView].
type ReplyView struct {
	Key     string          `json:"key,omitempty"`
	Typed   json.RawMessage `json:"typed,omitempty"`
	Fields  json.RawMessage `json:"fields"`
	Headers json.RawMessage `json:"headers"`
	Body    *string         `json:"body"`
	Bytes   []byte          `json:"body_base64,omitempty"`
}

// RequestCommand returns perdure request.
func RequestCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "request ENDPOINT BODY",
		Short: "Send a request, and print its reply",
		Long: "Publishes BODY as a request, and waits for the first reply of a subscriber, at most for --timeout.\n" +
			"It prints the body of the reply. If the reply has no body, it prints the fields as JSON.\n" +
			"The BODY - stands for all of standard input.\n\n" +
			"With --subject there is no ENDPOINT: the request goes to the endpoint that has the subject.\n\n" +
			"If no reply comes, a subscriber may have processed the request all the same. A repeat with the same\n" +
			"--publish-key stores nothing, and waits for the reply to the first request. Replies and rejections\n" +
			"are not stored, so if the first call has got one, the repeat ends at its timeout.",
		Example: "  perdure request prices pizza\n" +
			"  perdure request --subject prices.eu pizza --field count:int64=2 -o json\n" +
			"  perdure request payments 'pay 100' --publish-key salary-17 --timeout 1m",
		Args: cobra.ArbitraryArgs, // --subject, which decides about them, may come from the environment
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	headers := cmd.Flags().StringArray("header", nil, "header NAME=VALUE; may be repeated")
	fields := cmd.Flags().StringArray("field", nil, "field NAME=TEXT, or with a type, as in delay:int64=12; may be repeated")
	key := cmd.Flags().String("publish-key", "", "idempotency key: a repeat of the command within 10 minutes stores nothing")
	subject := cmd.Flags().String("subject", "", "subject of the request, which chooses the endpoint")
	file := valueFlag(cmd, "BODY")
	return conn.Run(func(cmd *cobra.Command, args []string) (err error) {
		if err := notEmpty(cmd, "subject", "publish-key", "from-file"); err != nil {
			return err
		}
		plain, once := (*client.Client).Request, (*client.Client).RequestOnce
		if *subject != "" {
			plain, once, args = (*client.Client).RequestTo, (*client.Client).RequestToOnce, append([]string{*subject}, args...)
		}
		if *file != "" {
			args = append(args, fromStdin) // the file takes that place
		}
		if len(args) != 2 {
			return cli.Usagef(cmd, "give ENDPOINT and BODY, or --subject and BODY%s", p.VariableHint(cmd, "subject"))
		}
		m := &message.Message{Body: []byte(args[1])}
		if args[1] == fromStdin {
			if m.Body, err = readValue(p, cmp.Or(*file, fromStdin)); err != nil {
				return err
			}
		}
		if m.Headers, err = parseHeaders(cmd, *headers); err != nil {
			return err
		}
		if m.Fields, err = parseFields(cmd, *fields); err != nil {
			return err
		}
		return conn.Call(cmd.Context(), "request", func(ctx context.Context, c *client.Client) (err error) {
			var reply message.Message
			if *key == "" {
				reply, err = plain(c, ctx, args[0], m)
			} else {
				reply, err = once(c, ctx, *key, args[0], m)
			}
			if err != nil {
				return err
			}
			return printReply(p.Stdout, &reply, *output)
		})
	})
}

func printReply(w io.Writer, m *message.Message, output cli.Format) error {
	if output == cli.FormatJSON {
		v := newMessageView(0, time.Time{}, 0, m)
		return cli.WriteJSONLine(w, ReplyView{v.Key, v.Typed, v.Fields, v.Headers, v.Body, v.Bytes})
	}
	text := string(m.Body)
	if text == "" && len(m.Fields) > 0 {
		text = string(m.AppendJSON(nil))
	}
	if cli.IsTerminal(w) {
		text = usertext.Shown(text)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
