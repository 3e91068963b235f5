//go:build integration

package greedy

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testtier"
)

// orderVariable makes TestBystanderKeepsItsRate the greedy user. It has an order in JSON.
const orderVariable = "GREEDY_USER"

type order struct {
	At   *target
	Kind string
}

// TestBystanderKeepsItsRate compares the rate of a bystander beside the greedy user with its rate before. With -flat-out, it
// tries each kind three times, and fails if a protocol keeps less than a third in the median. One try would not do, because the
// speed of a virtual machine can halve within seconds. Without the flag, it tries only the cheapest kind, and asks only for progress.
func TestBystanderKeepsItsRate(t *testing.T) {
	testtier.Long(t)
	if text := os.Getenv(orderVariable); text != "" {
		beGreedyUser(t, text)
		return
	}
	tried, each, tries := kinds, 8, 3
	if !*flatOut {
		tried, each, tries = kinds[len(kinds)-1:], 1, 1
	}
	file := builtProgram(t)
	for _, k := range tried {
		t.Run(k.name, func(t *testing.T) {
			s := newScene(t, t, file, each)
			ctx, b, stop := s.startBystanders(t, *flatOut)
			defer stop()
			span, kept := min(*lasting, 20*time.Second)/time.Duration(tries), map[string][]float64{}
			for range tries {
				s.compare(ctx, t, b, k, span, kept)
			}
			for _, p := range protocols {
				median := slices.Sorted(slices.Values(kept[p]))[tries/2]
				t.Logf("%-8s keeps %3.0f %% of its rate beside the greedy user: %.0f", p, median, kept[p])
				if *flatOut && median < 100.0/3 {
					t.Errorf("with %s, the bystander keeps less than a third of its rate", p)
				}
			}
			t.Logf("the peak of resident memory is %d MiB, under %s; the bystander's retries: %v", s.cap.peak()>>20, s.cap.how, &b.retries)
		})
	}
}

// compare appends to kept how many percent of its rate each protocol keeps when the greedy user comes.
func (s *scene) compare(ctx context.Context, t *testing.T, b *bystanders, k kind, span time.Duration, kept map[string][]float64) {
	t.Helper()
	alone := s.rates(ctx, t, b, span)
	defer pause(ctx, span/3) // the server cleans up
	defer startGreedyUser(t, order{s.at, k.name})()
	pause(ctx, span)
	for p, beside := range s.rates(ctx, t, b, span) {
		kept[p] = append(kept[p], 100*beside/alone[p])
	}
}

// rates returns the rounds a second of each protocol.
func (s *scene) rates(ctx context.Context, t *testing.T, b *bystanders, span time.Duration) map[string]float64 {
	t.Helper()
	if err := s.awaitRounds(ctx, b); err != nil {
		t.Fatal(err)
	}
	began, before := time.Now(), b.rounds()
	if !pause(ctx, span) {
		t.Fatal(context.Cause(ctx))
	}
	rates := map[string]float64{}
	for i, n := range b.rounds() {
		rates[b.workers[i].protocol] += float64(n-before[i]) / time.Since(began).Seconds()
	}
	return rates
}

// startGreedyUser starts a process with the lowest priority, as start does. It returns when the first requests leave.
func startGreedyUser(t *testing.T, o order) (stop func()) {
	t.Helper()
	priority := "19"
	if !*flatOut {
		priority = "0" // a busy machine would never run it
	}
	cmd := exec.Command("nice", "-n", priority, must(os.Executable()), "-test.run", "^TestBystanderKeepsItsRate$", "-test.v",
		"-actions", strconv.Itoa(*actions), "-times", strconv.Itoa(*times))
	cmd.Env = append(os.Environ(), orderVariable+"="+string(must(json.Marshal(o))))
	input, output := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var said string
	for line, err := "", error(nil); line != "begun\n" && err == nil; said += line {
		line, err = output.ReadString('\n')
	}
	return func() {
		_ = input.Close()             // Wait reports a failure
		rest, _ := io.ReadAll(output) // likewise
		if err := cmd.Wait(); err != nil {
			t.Errorf("the greedy user: %v\n%s", err, said)
		}
		t.Logf("%s", rest)
	}
}

// beGreedyUser repeats the misuses of a kind until its input ends.
func beGreedyUser(t *testing.T, text string) {
	var o order
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	c := &crowd{ctx: ctx, at: o.At, again: true}
	c.start(kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == o.Kind })], greedy, findRoutes(t, o.At))
	_, _ = os.Stdout.WriteString("begun\n") // without a reader, the input ends too
	_, _ = io.Copy(io.Discard, os.Stdin)
	cancel()
	c.running.Wait()
	t.Logf("the outcomes of the misuses: %v", &c.outcomes)
}
