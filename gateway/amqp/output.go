package amqp

import (
	"sync"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/recycle"
)

// keptBuffer is the largest buffer that an output keeps between two writes.
const keptBuffer = 16 << 10

// output has the frames that wait for the socket. Adding to it never waits, so a client that does not read cannot block a channel.
// The prefetch in bytes bounds the deliveries in it, and room bounds the rest.
type output struct {
	write  func([]byte, []splice) error // one call at a time
	failed func(error)

	mu struct {
		sync.Mutex
		changed        sync.Cond
		frames, spare  []byte
		splices        []splice // of frames
		added, written uint64   // bytes since the beginning
		answers        int      // bytes of frames that are not of deliveries
		writing, ended bool
		err            error
	}
}

func (o *output) init(write func([]byte, []splice) error, failed func(error)) {
	o.write, o.failed, o.mu.changed.L = write, failed, &o.mu
}

// send adds a method, and has it written.
func (o *output) send(number uint16, m *wire.Method) {
	o.answer(func(dst []byte) []byte { return wire.AppendMethod(dst, number, m) })
}

// end sends the last method of the connection.
func (o *output) end(m *wire.Method) {
	o.answer(func(dst []byte) []byte {
		o.mu.ended = true
		return wire.AppendMethod(dst, 0, m)
	})
}

// answer adds the frames that add appends, and has them written.
func (o *output) answer(add func([]byte) []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.answers += o.addLocked(add); !o.mu.writing && len(o.mu.frames) > 0 {
		o.mu.writing = true
		go o.flushAll()
	}
}

// deliver adds the frames that add appends. The caller passes the result to await, which has them written.
// It returns 0, and does not call add, if the output has ended.
func (o *output) deliver(add func([]byte) []byte) (end uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.addLocked(add) == 0 {
		return 0
	}
	return o.mu.added
}

func (o *output) addLocked(add func([]byte) []byte) int {
	if o.mu.err != nil || o.mu.ended {
		return 0
	}
	before := len(o.mu.frames)
	o.mu.frames = add(o.mu.frames)
	o.mu.added += uint64(len(o.mu.frames) - before)
	return len(o.mu.frames) - before
}

// await waits until the socket has all bytes before end, and reports whether it has. It writes them itself unless another goroutine does.
func (o *output) await(end uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.mu.written < end && o.mu.err == nil {
		if o.mu.writing {
			o.mu.changed.Wait()
			continue
		}
		o.mu.writing = true
		if o.flush(); len(o.mu.frames) > 0 {
			go o.flushAll()
		} else {
			o.mu.writing = false
		}
	}
	return o.mu.written >= end
}

// drain waits until all frames are written, or cannot be.
func (o *output) drain() { o.await(o.position()) }

// position returns how many bytes were added.
func (o *output) position() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.added
}

// room waits while the client has too many answers to read.
func (o *output) room() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.mu.answers > maxAnswers && o.mu.err == nil {
		o.mu.changed.Wait()
	}
}

// full reports whether room waits.
func (o *output) full() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.answers > maxAnswers
}

func (o *output) flushAll() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.mu.frames) > 0 {
		o.flush()
	}
	o.mu.writing = false
}

// flush writes the frames that wait. The caller has set writing, and holds the lock, which flush releases meanwhile.
func (o *output) flush() {
	frames, splices, answers, end := o.mu.frames, o.mu.splices, o.mu.answers, o.mu.added
	o.mu.frames, o.mu.spare, o.mu.splices = o.mu.spare[:0], nil, nil
	o.mu.Unlock()
	err := o.write(frames, splices)
	if err != nil {
		o.failed(err)
	}
	o.mu.Lock()
	if o.mu.answers -= answers; err != nil {
		o.mu.err, o.mu.frames, o.mu.splices = err, nil, nil
	} else {
		o.mu.written = end
	}
	if cap(frames) <= keptBuffer {
		o.mu.spare = frames
	} else {
		recycle.Give(frames)
	}
	o.mu.changed.Broadcast()
}
