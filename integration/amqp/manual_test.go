//go:build amqp && linux

package amqp

import (
	"os"
	"strings"
	"testing"
)

// TestManual runs the program with which docs/rabbitmq/behaviour.md begins.
func TestManual(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/rabbitmq/behaviour.md")
	if err != nil {
		t.Fatal(err)
	}
	_, program, _ := strings.Cut(string(page), "```python\n")
	program, _, _ = strings.Cut(program, "```")
	for _, name := range sides(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if out, err := open(t, name).run(t.Context(), *limit, nil, "python", "-c", program); err != nil || out != "one pizza\n" {
				t.Errorf("the program ended with %v, and printed:\n%s", err, out)
			}
		})
	}
}
