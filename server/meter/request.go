package meter

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// Interrupter ends a read or a write of one request, which waits for its caller. It must not wait for the caller itself.
type Interrupter interface{ Interrupt(reading bool) }

// Request is one request on a [Line]. It counts in the strangers' account until Enter gives it a place.
// Its methods are for one goroutine at a time, except that Behind, Stalls, and Write or Await may run beside the others.
// A nil Request counts nothing.
type Request struct {
	line        *Line
	interrupter Interrupter
	headers     int // bytes
	kind        Kind
	party       Party

	place, bytes stake
	window       *stake
	held, behind atomic.Int64 // what bytes and window have
	placed       atomic.Bool

	// The lock of the line guards these.
	at      int // in its requests; -1 after Close
	strange int // bytes in the strangers' account

	since   atomic.Int64 // from when the server counts its present wait for the caller; 0 if it does not wait
	endedAt atomic.Int64 // when the meter has interrupted that wait, or 0
	reading atomic.Bool

	// Of the goroutine that waits.
	debt   time.Duration // how long the caller has let the server wait during this stride, less the pauses between
	rested time.Duration // when the last wait ended
	moved  int           // bytes of this stride

	mu struct {
		sync.Mutex
		yield             context.CancelCauseFunc
		unread, unwritten bool // the meter has interrupted a read, or a write
		over              bool
	}
}

// Enter gives the request a place among those of a kind, in the shares of a party. If the request has a place already, it
// exchanges that, and keeps it if there is no other. It keeps its memory, so both kinds must have one room for that.
// Requests that poll, ask or watch must give a function yield, which the meter calls with [ErrYielded] when it takes their
// place back. Errors are of type *fault.Fault.
func (r *Request) Enter(ctx context.Context, k Kind, p Party, yield context.CancelCauseFunc) error {
	if r == nil {
		return nil
	}
	if yield != nil {
		r.mu.Lock()
		r.mu.yield = yield
		r.mu.Unlock()
	}
	old, places := r.place.room, r.line.meter.rooms.places[k]
	r.place.leave()
	if r.place.room = places; !places.take(ctx, &r.place, p, 1, true) {
		if r.place.leave(); old != nil {
			r.place.room = old
			old.force(&r.place, r.party, 1)
		}
		return places.full
	}
	if !r.placed.Load() {
		r.line.admit(r, p.User)
	}
	if o := r.bytes.room; o != nil && p != r.party && !o.move(ctx, &r.bytes, p) {
		return errNoMemory
	}
	r.kind, r.party = k, p
	return r.Hold(ctx, FreeBytes) // large headers count
}

// losePlace ends a request whose place another one has taken.
func (r *Request) losePlace(stalled bool) {
	r.line.expel(r)
	if stalled {
		r.end()
	}
	r.yield(ErrYielded)
}

func (r *Request) yield(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.yield != nil {
		r.mu.yield(cause)
	}
}

// Close gives back all that the request has.
func (r *Request) Close() {
	r.mu.Lock()
	r.mu.over = true
	r.mu.Unlock()
	if r.window != nil {
		r.window.leave()
	}
	r.bytes.leave()
	r.place.leave()
	r.line.remove(r)
}

// counted returns how much of so many bytes counts in a room. One request never counts more than a user may have.
func (r *Request) counted(bytes int64) int64 {
	if bytes += max(0, int64(r.headers)-FreeBytes); bytes <= FreeBytes {
		return 0
	}
	return min(bytes-FreeBytes, r.line.meter.rooms.bytes[r.kind].largest)
}

// memory prepares a stake of memory, and returns its party. Memory always has a share, also for a request without names.
func (r *Request) memory(s *stake) Party {
	if s.room == nil {
		s.room = r.line.meter.rooms.bytes[r.kind]
	}
	if r.party == (Party{}) {
		return nameless
	}
	return r.party
}

func (r *Request) take(ctx context.Context, n int64, wait bool) bool {
	if n <= r.held.Load() {
		return true
	}
	p := r.memory(&r.bytes)
	if !r.bytes.room.take(ctx, &r.bytes, p, n, wait) {
		return false
	}
	r.held.Store(n)
	return true
}

// Held returns how many bytes the request may hold without asking for more.
func (r *Request) Held() int64 {
	if r == nil {
		return 0
	}
	return r.held.Load() + FreeBytes - max(0, int64(r.headers)-FreeBytes)
}

// Hold gets room for so many bytes in all, before the request allocates them. It waits a few seconds for that.
func (r *Request) Hold(ctx context.Context, bytes int64) error {
	if r != nil && !r.take(ctx, r.counted(bytes), true) {
		return errNoMemory
	}
	return nil
}

// Extend is Hold for a request that frees nothing before it has got more, and whose caller will ask again after a refusal. If such requests
// wait for each other, one of them gets [ErrGaveWay], and must free its memory.
func (r *Request) Extend(ctx context.Context, bytes int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.bytes.giveWay = func() { cancel(ErrGaveWay) } // the room reads it only during the wait
	err := r.Hold(ctx, bytes)
	r.bytes.giveWay = nil
	if err != nil && errors.Is(context.Cause(ctx), ErrGaveWay) {
		return ErrGaveWay
	}
	return err
}

// Fits is Hold for bytes that exist already, and so must not wait. It reports whether there was room.
func (r *Request) Fits(bytes int64) bool {
	return r == nil || r.take(context.Background(), r.counted(bytes), false)
}

// Count says that the request holds exactly so many bytes now. They count whether they fit or not.
func (r *Request) Count(bytes int64) {
	if r == nil || r.place.room == nil {
		return
	}
	if n := r.counted(bytes); r.held.Swap(n) != n {
		p := r.memory(&r.bytes)
		r.bytes.room.force(&r.bytes, p, n)
	}
}

// Behind sets how many bytes may wait in streams within the process, behind what the request writes. It waits as Hold does.
func (r *Request) Behind(ctx context.Context, bytes int64) error {
	if r == nil || bytes == r.behind.Load() {
		return nil
	}
	if r.window == nil {
		r.window = &stake{request: r, window: true}
	}
	p := r.memory(r.window)
	if bytes = min(bytes, r.window.room.largest/2); !r.window.room.take(ctx, r.window, p, bytes, true) {
		return errNoMemory
	}
	r.behind.Store(bytes)
	return nil
}

// ReadAll reads a body of at most limit bytes, and holds its memory as it arrives. exact says that the caller has announced
// that length.
func (r *Request) ReadAll(ctx context.Context, from io.Reader, limit int64, exact bool) (body []byte, err error) {
	size := min(limit, FreeBytes)
	if !exact {
		size = min(limit, 512)
	} else if limit > size && r.ample(limit) { // that saves the copies
		size = limit
	}
	body = make([]byte, 0, size)
	for err == nil && int64(len(body)) < limit {
		if len(body) == cap(body) {
			size = min(limit, bodyGrowth*size)
			if err := r.grow(ctx, size); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		var n int
		r.begin(true, 0)
		n, err = from.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; !r.finish(n) {
			return nil, ErrStalled
		}
	}
	switch {
	case err == nil, errors.Is(err, io.EOF) && (!exact || int64(len(body)) == limit):
		return body, nil
	case errors.Is(err, io.EOF):
		return nil, io.ErrUnexpectedEOF
	}
	return nil, err
}

// ample holds so many bytes if the room is nearly empty, and reports whether it did.
func (r *Request) ample(bytes int64) bool {
	if r == nil {
		return true
	}
	used, most := r.line.meter.Bytes(r.kind)
	return used+bytes <= most/8 && r.Fits(bytes)
}

// grow is Hold for the rest of a body.
func (r *Request) grow(ctx context.Context, bytes int64) error {
	if r.Fits(bytes) {
		return nil
	}
	halted := &r.line.meter.halted
	defer halted.Add(-1)
	if halted.Add(1) > mostHalted {
		return errNoMemory
	}
	return r.Hold(ctx, bytes)
}

// Write writes to the caller. It fails with [ErrStalled] after the meter has ended the request.
func (r *Request) Write(to io.Writer, p []byte) (written int, err error) {
	for err == nil && written < len(p) {
		part := p[written:min(len(p), written+stride)]
		err = r.Await(len(part), func() error {
			n, err := to.Write(part)
			written += n
			return err
		})
	}
	return written, err
}

// Await calls send, which blocks until the caller has taken n bytes. It fails as Write does.
func (r *Request) Await(n int, send func() error) error {
	if !r.begin(false, n) {
		return ErrStalled
	}
	if err := send(); r.finish(n) {
		return err
	}
	return ErrStalled
}

// Expect says that the server waits for the caller until Moved. The two are for a gateway whose wait can begin or end during
// one read or write. It learns of an interruption only from its [Interrupter].
func (r *Request) Expect(reading bool) { r.begin(reading, 0) }

// Moved ends the wait of Expect. The caller has sent or taken n bytes meanwhile.
func (r *Request) Moved(n int) { r.finish(n) }

// interrupted reports whether the meter has interrupted the direction of the present wait.
func (r *Request) interrupted(reading bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return reading && r.mu.unread || !reading && r.mu.unwritten
}

// begin begins a wait for the caller, unless the meter has interrupted an earlier one in that direction.
func (r *Request) begin(reading bool, n int) bool {
	if r == nil {
		return true
	}
	if r.reading.Store(reading); r.endedAt.Load() != 0 {
		if r.interrupted(reading) {
			return false
		}
		r.endedAt.Store(0)
		r.debt = 0
	}
	now := r.line.meter.clock()
	if r.since.Store(int64(now - max(0, r.debt-(now-r.rested)))); !r.placed.Load() {
		r.line.awaits(r, n)
	}
	return true
}

// finish ends a wait in which n bytes have moved. It reports false if the meter has interrupted it.
func (r *Request) finish(n int) bool {
	if r == nil {
		return true
	}
	r.rested = r.line.meter.clock()
	r.debt = r.rested - time.Duration(r.since.Swap(0))
	if r.moved += n; r.moved >= stride {
		r.debt, r.moved = 0, 0
	}
	return !r.interrupted(r.reading.Load())
}

// Stalls reports whether the server waits for the caller at this moment.
func (r *Request) Stalls() bool { return r != nil && r.since.Load() != 0 }

// stalls is Stalls for a wait that the meter has not interrupted.
func (r *Request) stalls() bool { return r.since.Load() != 0 && r.endedAt.Load() == 0 }

// overdue returns since when the server waits for the caller. ok is false unless that was before a time, and any interruption too.
func (r *Request) overdue(before time.Duration) (since time.Duration, ok bool) {
	since = time.Duration(r.since.Load())
	return since, since != 0 && since <= before && time.Duration(r.endedAt.Load()) <= before
}

func (r *Request) debtor(since time.Duration, held int) debtor {
	return debtor{r.line.meter.epoch.Add(since), held, r.line.conn, r.end}
}

// end interrupts the wait for the caller. If it has done that long ago, the whole connection is stuck, and it closes that.
func (r *Request) end() {
	r.mu.Lock()
	now, at, waits := r.line.meter.clock(), time.Duration(r.endedAt.Load()), !r.mu.over && r.since.Load() != 0
	if waits && at == 0 {
		reading := r.reading.Load()
		r.mu.unread, r.mu.unwritten = r.mu.unread || reading, r.mu.unwritten || !reading
		r.endedAt.Store(int64(now))
		r.interrupter.Interrupt(reading)
	}
	r.mu.Unlock()
	if waits && at != 0 && now-at >= patience && r.line.conn != nil {
		r.line.disconnect()
	}
}
