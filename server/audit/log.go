package audit

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxSize is the size at which a new file begins, and maxFiles how many files stay, with the
	// present one.
	maxSize  = 10 << 20
	maxFiles = 10
	// lookPause is the shortest time between two looks whether the file still has its name.
	lookPause = time.Second
)

// Options configure a Log.
type Options struct {
	Path   string // of the present file; older ones end in .1, .2 and so on
	Server string
	Logger *slog.Logger // for errors
	Now    func() time.Time

	size  int64 // tests make files smaller
	files int
}

// Log is an open audit log. Its methods may be called concurrently.
type Log struct {
	options Options

	queue  queue
	writer sync.WaitGroup

	// The writer owns these.
	main      series
	routine   series
	programs  share
	refusals  refusals // of users
	strangers refusals
}

// Open opens the log, and creates the file if there is none. Only the owner can read a new file.
func Open(o Options) (*Log, error) {
	if o.size == 0 {
		o.size, o.files = maxSize, maxFiles
	}
	l := &Log{options: o, refusals: refusals{most: maxSources}, strangers: refusals{most: maxStrangers}}
	l.main.options, l.routine.options = o, o
	l.routine.options.Path += RoutineSuffix
	if err := l.main.open(); err != nil {
		return nil, err
	}
	return l, nil
}

// write writes a record, unless it is one of too many.
func (l *Log) write(r Record, now time.Time) {
	l.writeLeftOut(now, false)
	if r.Stranger && !l.strangers.admit(r.Address, now) || !r.Stranger && r.Outcome == Refused && !l.refusals.admit(r.Address, now) {
		return
	}
	l.seriesFor(r, now).write(r, now)
}

// writeLeftOut writes how many records were left out in the periods that have ended, or in all.
func (l *Log) writeLeftOut(now time.Time, all bool) {
	for _, r := range append(l.refusals.ended(now, all), l.strangers.ended(now, all)...) {
		l.main.write(r, now)
	}
}

// Close writes how many refusals were left out, and closes the files.
func (l *Log) Close() error {
	l.queue.Lock()
	closed := l.queue.closed
	l.queue.closed = true
	l.queue.Unlock()
	if closed {
		return nil
	}
	l.writer.Wait()
	l.writeLeftOut(l.options.Now(), true)
	return errors.Join(l.main.close(), l.routine.close())
}
