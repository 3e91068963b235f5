package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// play runs the scenario, and returns an error if a job goes wrong.
func play(ctx context.Context, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "perdure-groups-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s := &stage{out: out, engines: map[string]*process{}, events: make(chan func()), began: map[string]string{}, completed: map[string]string{}}
	s.servers = map[string]*node{}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer s.close()
	s.say("Starting three servers and six engines.")
	if err := s.open(dir); err != nil {
		return err
	}
	s.start("M1-a", "M1-b", "M2-a", "M2-b", "M3-a", "M3-b")
	s.tell("hold", "M1-a", "M2-a", "M3-a")
	s.publish(3 * jobsAtOnce)
	s.until(func() bool { return len(s.began) == s.jobs })
	of1, of2 := s.jobsOf("M1-a"), s.jobsOf("M2-a")
	s.say("The active engines share the work: M1-a has %v, M2-a %v, M3-a %v.", of1, of2, s.jobsOf("M3-a"))

	killed := time.Now()
	s.kill("M1-a")
	s.await(of1, "M1-b")
	s.say("M1-a was killed. Its standby M1-b finished %v after %v.", of1, time.Since(killed).Round(time.Millisecond))

	s.kill("M2-b")
	s.kill("M2-a")
	s.tell("go", "M3-a")
	s.passBy(of2)
	s.say("Both engines of M2 were killed. M1 and M3 finished 30 new jobs, and %v wait.", of2)

	leader := s.killLeader()
	s.passBy(of2)
	s.say("The leader %s was killed. M1 and M3 finished 30 more, and the jobs of M2 still wait.", leader)

	s.start("M2-b")
	s.await(of2, "M2-b")
	s.say("M2-b returned, and finished %v.", of2)

	s.verify()
	s.say("Each of the %d jobs was completed once, by the group that began it.", s.jobs)
	return context.Cause(s.ctx)
}

// jobsOf returns the jobs that an engine has begun. They must be as many as it works on at once.
func (s *stage) jobsOf(engine string) (jobs []string) {
	for job, by := range s.began {
		if by == engine {
			jobs = append(jobs, job)
		}
	}
	if slices.Sort(jobs); len(jobs) != jobsAtOnce {
		s.fail(fmt.Errorf("engine %s has begun %v, not %d jobs", engine, jobs, jobsAtOnce))
	}
	return jobs
}

// await waits until an engine has completed some jobs.
func (s *stage) await(jobs []string, engine string) {
	for _, job := range jobs {
		if s.until(func() bool { return s.completed[job] != "" }); s.completed[job] != engine {
			s.fail(fmt.Errorf("%s completed %s in place of %s", s.completed[job], job, engine))
		}
	}
}

// passBy publishes 30 jobs, and waits until all jobs are complete but the waiting ones.
func (s *stage) passBy(waiting []string) {
	s.publish(30)
	s.until(func() bool { return len(s.completed) >= s.jobs-len(waiting) })
	for _, job := range waiting {
		if by := s.completed[job]; by != "" {
			s.fail(fmt.Errorf("%s completed %s, which had to wait for its group", by, job))
		}
	}
}

// verify reads all results from their store.
func (s *stage) verify() {
	s.until(func() bool { return len(s.began) == s.jobs })
	results := map[string]int{}
	for m, err := range s.c.Browse(s.ctx, "results") {
		if s.check(err) {
			results[string(m.Body())]++
		}
	}
	for job, engine := range s.began {
		if results[job] != 1 || groupOf(s.completed[job]) != groupOf(engine) {
			s.fail(fmt.Errorf("%s has %d results; %s began it, and %s completed it", job, results[job], engine, s.completed[job]))
		}
	}
}
