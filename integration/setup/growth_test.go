//go:build integration

package setup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/internal/testnet"
)

// The servers get a longer --core, as from a chart whose number of pods has grown.
func TestAGrowthNeedsAttentionUntilItsLastStep(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, r := t.Context(), newRig(t, 5)
		all := strings.Split(r.servers[0].Config.Core, ",")
		run := func(from, to int) {
			for i := from; i < to; i++ {
				r.servers[i].Config.Core, r.servers[i].Config.SetupDefinitions = strings.Join(all[:to], ","), ""
				check(r.open(i))
			}
			for _, s := range r.servers[from:to] {
				await(t, "a ready server", s.Ready)
			}
		}
		run(0, 1)
		c := r.connect(0, asAdmin(firstPassword))
		expectCore := func(want, problem string) {
			t.Helper()
			s := must(health.Status(ctx, c))
			if got := coreOf(s); got != want {
				t.Errorf("the status marks %s as core servers, want %s", got, want)
			}
			list := must(health.Attention(ctx, c, s))
			if len(list) != min(len(problem), 1) || !strings.Contains(strings.Join(list, ""), problem) {
				t.Errorf("with the core servers %s, this needs attention: %q; want %q", want, list, problem)
			}
		}
		setCore := func(names string) {
			must(admin.New(c).ChangeCoreServers(ctx, strings.Split(names, ",")))
			<-time.After(5 * time.Second) // all servers have the new view
		}
		run(1, 3)
		expectCore("s1", "then perdure realm core s1,s2,s3;")
		setCore("s1,s2,s3")
		expectCore("s1,s2,s3", "")

		run(3, 5)
		expectCore("s1,s2,s3", "the realm has only 3, without s4, s5")
		setCore("s1,s2,s3,s4,s5")
		expectCore("s1,s2,s3,s4,s5", "")

		// An operator has chosen this, and the lists of the servers are only outdated.
		setCore("s1,s2,s3")
		expectCore("s1,s2,s3", "")

		// This looks like a second growth from one server.
		check(r.servers[3].Close(ctx))
		check(r.servers[4].Close(ctx))
		setCore("s1")
		expectCore("s1", "the realm has only 1, without s2, s3;")
	})
}

func coreOf(s *client.Status) string {
	var names []string
	for _, server := range s.Servers {
		if server.Core {
			names = append(names, server.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ",")
}
