package amqp

import (
	"testing"

	"github.com/perdure/perdure/internal/amqp/topology"
)

func limitOfWork() Definition {
	return Definition{Kind: KindPolicy, Name: "short", Key: "^work", Arguments: map[string]any{"max-length": int64(1)}}
}

func TestImportRefusesPoliciesBelowTheirLevel(t *testing.T) {
	e := topology.New("/").Edit("", nil)
	e.MayDowngrade = true
	v := planOn(e, nil, []Definition{limitOfWork(), {Kind: KindPolicy, Name: "ha", Arguments: map[string]any{"ha-mode": "all"}}})
	equal(t, "a limit", v[0].Refusal, LevelTooLow)
	equal(t, "a policy without an effect", v[1].Refusal, "")
	equal(t, "its warnings", len(v[1].Warnings), 1)
}
