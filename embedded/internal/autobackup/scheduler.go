package autobackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/metrics"
	"github.com/perdure/perdure/server/states"
)

const (
	// gateway is the name under which a server tells others whether it has the turn. The question is a place.
	gateway = "backups"
	// poll is the mean time after which a waiting server looks again.
	poll = 2 * time.Second
	// failedPoll is the same after a failure. Looking is cheap, and the status must not report a failure that is over.
	failedPoll = 15 * time.Second
	// firstRetry is the wait before a server writes again after a failed backup. It doubles with each further one of an interval.
	firstRetry = 30 * time.Second
	lastRetry  = 10 * time.Minute
	// gapsPerInterval bounds the backups of all servers in an interval while a cluster has no leader.
	gapsPerInterval = 4
	// leaderPatience is how long a backup waits for the leader of a cluster. It then copies another service, or omits the cluster.
	leaderPatience = 15 * time.Second
	// leastTurn is how long a server may keep the turn if the interval is shorter. One whose disk hangs must not keep it for ever.
	leastTurn = 10 * time.Minute
	// lookPatience is how long a look waits for a bucket. Its failure loses nothing, and the status must report it soon.
	lookPatience  = 30 * time.Second
	leastPatience = 10 * time.Second
	// stopPatience bounds Stop. A disk that hangs must not keep the server from handing its clusters over.
	stopPatience = 7 * time.Second
)

// Options are what the program gives to all schedulers.
type Options struct {
	Environ []string // with the settings of a bucket
	Version string   // for the manifests
}

// Open starts to follow a plan.
func (o Options) Open(host *inproc.Host, plan inproc.BackupPlan) inproc.Backups {
	ctx, cancel := context.WithCancel(context.Background())
	s := &scheduler{options: o, host: host, plan: plan, began: time.Now(), cancel: cancel, ended: make(chan struct{})}
	s.mu.status = inproc.BackupStatus{Place: plan.Place, Every: plan.Every.Seconds(), Keep: plan.Keep}
	host.OnScrape(s.collect)
	host.OnQuestion(gateway, s.answer)
	go pprof.Do(ctx, pprof.Labels("part", "backups"), s.run)
	return s
}

// HasBackups reports whether a place has a finished backup. It waits at most lookPatience for a bucket.
func (o Options) HasBackups(ctx context.Context, name string) (bool, error) {
	place, err := backups.Open(name, o.Environ)
	if err != nil {
		return false, err
	}
	defer place.Close()
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	recent, err := place.Recent(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return slices.ContainsFunc(recent, func(e *backups.Entry) bool { return e.State != backups.Unfinished }), err
}

// scheduler follows a plan. The goroutine of run makes all changes.
type scheduler struct {
	options Options
	host    *inproc.Host
	plan    inproc.BackupPlan
	began   time.Time
	cancel  context.CancelFunc
	ended   chan struct{}
	claimed atomic.Pointer[time.Time] // since when the server has the turn, or asks for it; or nil
	wrote   atomic.Pointer[time.Time] // when its running backup last made progress; or nil

	// Only run uses these.
	interval   time.Time     // its beginning
	restsUntil time.Time     // the server writes no backup before
	retry      time.Duration // its next rest
	admitted   bool          // the server has looked into the place before the realm had a definition, and need not do so again
	remains    error         // why the good backup of the interval has left older ones

	mu struct {
		sync.Mutex
		status inproc.BackupStatus
	}
}

// Stop implements [inproc.Backups].
func (s *scheduler) Stop() {
	s.cancel()
	select {
	case <-s.ended:
	case <-time.After(stopPatience):
	}
}

// Status implements [inproc.Backups].
func (s *scheduler) Status() inproc.BackupStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.mu.status
	if since := s.claimed.Load(); since != nil && time.Since(*since) > 2*s.turn() {
		status.Failure = fmt.Sprintf("the backup to %s that began at %s has not ended; see whether that place hangs, or raise backup_every",
			s.plan.Place, since.UTC().Format(time.RFC3339))
	}
	return status
}

// turn returns how long a server may keep the turn.
func (s *scheduler) turn() time.Duration { return max(s.plan.Every, leastTurn) }

// patience returns how long the server waits for a bucket. A longer wait than the interval would only delay a newer backup.
func (s *scheduler) patience(most time.Duration) time.Duration {
	return min(most, max(s.plan.Every, leastPatience))
}

func (s *scheduler) note(change func(*inproc.BackupStatus)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.mu.status)
}

func (s *scheduler) collect(out *metrics.Scrape) {
	since := s.began
	if last := s.Status().LastGood; last != nil {
		since = last.Made
	}
	out.Value(metrics.RealmBackupAge, max(0, time.Since(since).Seconds()))
	out.Value(metrics.RealmBackupEvery, s.plan.Every.Seconds())
}

func (s *scheduler) answer(_ context.Context, place []byte) ([]byte, error) {
	since := s.claimed.Load()
	if since == nil || time.Since(*since) >= s.turn() || string(place) != s.plan.Place {
		return nil, nil
	}
	wrote := s.wrote.Load()
	if wrote != nil && time.Since(*wrote) < stalled {
		return []byte(s.rank(*since)), nil
	}
	return []byte("mine"), nil
}

var (
	// errWait means that the server must look again soon.
	errWait = errors.New("it is not this server's turn")
	// errResting means that the server's last failure stands, and it does not write again yet.
	errResting = errors.New("it is too early for the next backup")
)

func (s *scheduler) run(ctx context.Context) {
	defer close(s.ended)
	for {
		if interval := time.Now().Truncate(s.plan.Every); !interval.Equal(s.interval) {
			s.interval, s.retry, s.restsUntil, s.remains = interval, firstRetry, time.Time{}, nil
		}
		err := s.attempt(ctx)
		wait := min(time.Until(s.interval.Add(s.plan.Every)), s.plan.Every)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			s.note(func(st *inproc.BackupStatus) { st.Failure = "" })
		case errors.Is(err, errWait):
			wait = poll/2 + rand.N(poll) // two servers that have yielded to each other must not meet again
		default:
			if !errors.Is(err, errResting) && err.Error() != s.Status().Failure {
				s.host.BackupFailed(s.plan.Place, err)
				s.note(func(st *inproc.BackupStatus) { st.Failure = err.Error() })
			}
			wait = max(min(wait, failedPoll), min(poll, s.plan.Every))
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// attempt returns nil if the place has a good backup of the interval afterwards.
func (s *scheduler) attempt(ctx context.Context) error {
	if s.host.Forming() != nil || s.admitted && !s.host.Defined() {
		return errWait
	}
	c, err := client.Connect(ctx, s.host.Address(), client.WithName("scheduled-backup"), client.WithProxy(client.ProxyAlways), client.WithoutLeanTransport(),
		client.WithRetry(leaderPatience), client.WithLogger(slog.New(slog.DiscardHandler)),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return s.host.Dial(s.host.Scheduler()), nil }))
	if err != nil {
		return err
	}
	defer c.Close(ctx) // it has no publishers or subscribers
	s.claimed.Store(new(time.Now()))
	defer s.claimed.Store(nil)
	if s.taken(ctx, c) {
		return errWait
	}
	place, err := backups.Open(s.plan.Place, s.options.Environ) // a file of credentials may have changed
	if err != nil {
		return err
	}
	defer place.Close()
	place.SetPatience(s.patience(lookPatience), nil)
	if !s.host.Defined() { // after a disaster, the operator must hear of the backups before applying a definition
		if err := place.Admits(ctx, c); errors.Is(err, backups.ErrOtherRealm) {
			return err
		}
		s.admitted = true
		return errWait
	}
	if due, err := s.due(ctx, c, place); err != nil || !due {
		return cmp.Or(err, s.remains)
	} else if time.Now().Before(s.restsUntil) {
		return errResting
	}
	err = s.add(ctx, c, place)
	if err != nil && !errors.Is(err, errWait) && !errors.Is(err, backups.ErrOtherRealm) {
		if !errors.Is(err, backup.Incomplete) { // a backup with gaps has cost as much as a good one, and is worth something
			s.retry = min(s.retry, lastRetry)
		}
		s.restsUntil, s.retry = time.Now().Add(s.retry), min(2*s.retry, max(lastRetry, s.plan.Every/gapsPerInterval))
	}
	return err
}

// taken reports whether another server claims the turn. Servers that do not answer claim nothing.
func (s *scheduler) taken(ctx context.Context, c *client.Client) bool {
	answers, _, _ := admin.New(c).AskGateway(ctx, gateway, "", []byte(s.plan.Place))
	return slices.ContainsFunc(answers, func(a admin.GatewayAnswer) bool { return a.Server != s.host.Name() && len(a.Answer) > 0 })
}

// due looks into the place, and reports whether the interval still needs its backup.
func (s *scheduler) due(ctx context.Context, c *client.Client, place *backups.Place) (bool, error) {
	if err := place.Prepare(ctx); err != nil {
		return false, err
	}
	recent, err := place.Recent(ctx)
	if err != nil {
		return false, err
	}
	status, err := c.Admin().BriefStatus(ctx, true)
	if err != nil {
		return false, err
	}
	// A backup with another promotion has another site's history. A time beyond the interval comes from a wrong clock.
	ours := func(e *backups.Entry) bool { return e.Of(status.RealmID) && e.Promotion() == status.Promotion }
	current := func(e *backups.Entry) bool {
		return ours(e) && !e.Made.Before(s.interval.Truncate(time.Second)) && !e.Made.After(time.Now().Add(s.plan.Every))
	}
	newest := func(state backups.State) *backups.Entry {
		if at := slices.IndexFunc(recent, func(e *backups.Entry) bool { return e.State == state }); at >= 0 {
			return recent[at]
		}
		return nil
	}
	switch good := newest(backups.Good); {
	case good == nil && newest(backups.Unreadable) == nil:
		s.note(func(st *inproc.BackupStatus) { st.LastGood = nil })
	case good != nil && ours(good):
		if s.noteGood(good.Dir, good.Made, good.Bytes, good.Messages); current(good) {
			return false, nil
		}
	}
	// A cluster may be down for long, and each backup costs.
	down := slices.ContainsFunc(status.Clusters, func(c client.ClusterStatus) bool { return c.Leader == "" })
	if e := newest(backups.Gaps); down && e != nil && current(e) && time.Since(e.Made) < s.plan.Every/gapsPerInterval {
		return false, fmt.Errorf("the backup is not complete: %s", e.Why)
	}
	return true, nil
}

func (s *scheduler) noteGood(dir string, made time.Time, bytes, messages uint64) {
	s.note(func(st *inproc.BackupStatus) {
		st.LastGood = &inproc.GoodBackup{Dir: dir, Made: made, Bytes: bytes, Messages: messages}
	})
}

// add makes a backup. In a directory it gives up before the disk is full, because the server's logs may be there, too.
func (s *scheduler) add(ctx context.Context, c *client.Client, place *backups.Place) error {
	s.note(func(st *inproc.BackupStatus) { st.Running = true })
	defer s.note(func(st *inproc.BackupStatus) { st.Running = false })
	writing, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() { s.yield(writing, c, cancel) })
	defer s.wrote.Store(nil)
	hasRoom := func() bool { return true }
	if !backups.InBucket(s.plan.Place) {
		hasRoom = states.WatchRoom(s.plan.Place)
	}
	progress := backup.WithProgress(func(backup.Progress) {
		s.wrote.Store(new(time.Now()))
		if !hasRoom() {
			cancel(errors.New("its disk is nearly full; delete the oldest backups, and lower backup_keep"))
		}
	})
	place.SetPatience(s.patience(backups.Patience), func(cause error) { s.host.Logger().Info("the backup waits for its bucket", "err", cause) })
	_, limit := s.host.ShortOfMemory()
	place.SetMemoryLimit(limit)
	added, err := place.Add(writing, c, s.plan.Keep, backup.WithVersion(s.options.Version), progress)
	if added == nil {
		return cmp.Or(context.Cause(writing), err)
	}
	if errors.Is(context.Cause(writing), errWait) { // it has yielded too late; the next backup deletes what is left
		added.Untidy, added.Remains = errors.Join(added.Untidy, added.Remains), nil
	}
	if added.Untidy != nil {
		s.host.Logger().Warn("the place of the backups was not tidied", "err", added.Untidy)
	}
	if added.Remains != nil { // otherwise the place would grow while the status passes
		err = errors.Join(err, fmt.Errorf("%w; if the place expires backups by itself, set backup_keep: 0", added.Remains))
	}
	if m := added.Manifest; len(m.Gaps()) == 0 {
		bytes, messages := backups.Totals(m)
		s.noteGood(added.Dir, m.Made, bytes, messages)
		s.remains = err
	}
	s.host.BackupDone(added.Dir, len(added.Manifest.Gaps()), added.Deleted)
	return err
}
