package reasons

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/perdure/perdure/internal/usertext"
)

// The sources of errors.
const (
	Server  = "server"
	Client  = "client"
	Command = "command"
	HTTP    = "http"
)

// Reason describes a reason. Means and Do are Markdown, with links relative to docs/.
type Reason struct {
	Name  string
	From  string
	Retry string // empty if the same request cannot succeed later; otherwise it begins with "yes"
	Means string
	Do    string
}

// All returns all reasons.
func All() []Reason { return slices.Clone(all) }

// letters returns the letters and digits of a name in capitals, without the prefix of the
// protocol or of the Go client's sentinels.
func letters(name string) string {
	name = strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToUpper(r)
	}, name)
	for _, prefix := range []string{"REASON", "CLIENTERR", "ERR"} {
		name = strings.TrimPrefix(name, prefix)
	}
	return name
}

// Find returns the reason that a user has typed or pasted, such as store-full, (STORE_FULL),
// REASON_STORE_FULL or ErrStoreFull. For a cause, such as durable-limit, it returns the reason with the meaning of that cause.
func Find(name string) (Reason, bool) {
	name = letters(name)
	i := slices.IndexFunc(all, func(r Reason) bool { return letters(r.Name) == name })
	if i < 0 {
		return findCause(name)
	}
	return all[i], true
}

// Similar returns the reasons that an unknown name may mean: those that contain it, or else the nearest.
func Similar(name string) (similar []string) {
	name = letters(name)
	var names []string
	for _, r := range all {
		names = append(names, letters(r.Name))
		if len(name) >= 3 && strings.Contains(letters(r.Name), name) {
			similar = append(similar, r.Name)
		}
	}
	if r, ok := Find(usertext.Nearest(name, names)); ok && len(similar) == 0 {
		return []string{r.Name}
	}
	return similar
}

// Page returns docs/reference/errors.md.
func Page() string {
	var servers, others strings.Builder
	for _, r := range all {
		row := fmt.Sprintf("| `%s` | %s | %s | %s |\n", r.Name, r.Means, r.Do, r.Retry)
		row = strings.Replace(row, "|  |", "| |", 1)
		if r.From == Server {
			servers.WriteString(row)
		} else {
			others.WriteString("| " + r.From + " " + row)
		}
	}
	return "# Errors\n\n" +
		"<!-- Generated from cmd/perdure/internal/reasons by make reference -->\n\n" +
		"Every error has a stable code, its **reason**. You find it in the errors of the Go client (`client.Error.Reason`, and a sentinel for `errors.Is`), in\n" +
		"the output of commands (`-o json`), in status details on the wire (`api/perdure/v1`), and in logs. The error's text says what happened, where,\n" +
		"and what to do. *Retryable* errors are temporary: the Go client retries within its retry duration.\n\n" +
		"To look a reason up without this page, ask the program:\n\n" +
		"```sh\nperdure explain store_full\n```\n\n" +
		"| reason | means | what to do | retryable |\n|---|---|---|---|\n" + servers.String() +
		"\nThe Go client, the HTTP APIs and the commands add the following reasons. A server never sends these over gRPC:\n\n" +
		"| source | reason | means | what to do | retryable |\n|---|---|---|---|---|\n" + others.String() + causesSection()
}
