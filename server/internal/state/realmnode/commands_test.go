package realmnode

import (
	"testing"

	"github.com/perdure/perdure/server/internal/base/process"
)

// A core server that does not lead answers that the commands had no effect, so that the
// sender may send them to another server.
func TestCommandsForAnotherLeader(t *testing.T) {
	t.Parallel()
	n := &Node{Options: Options{Process: &process.Process{Name: "s2"}}}
	call := func(commands int) ([]answered, error) {
		return n.onCommands(t.Context(), make([][]byte, commands))
	}
	answers, err := call(2)
	if err != nil || len(answers) != 2 || answers[0].Definite == "" || answers[1].Definite == "" {
		t.Errorf("answers %+v, %v", answers, err)
	}
	if _, err := call(CommandsAtOnce + 1); err == nil {
		t.Errorf("%d commands were taken", CommandsAtOnce+1)
	}
}
