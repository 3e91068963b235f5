package main

import (
	"bufio"
	"encoding/binary"
	"net"
	"sync"
)

const (
	// queueSegmentSize is the size of the file that an everyday load overwrites, in bytes.
	queueSegmentSize = 16 << 20
	// queueRounds is how many rounds may be on their way, if there are several.
	queueRounds = 4
)

// queues is what server A does for an everyday load. It gathers the messages of all
// publishers into rounds, and each round is one frame of the pipeline. When a majority has a
// round, A delivers its messages to workers, and confirms them to their publishers.
//
// The first frame of a connection has the number of a queue. That of a worker also has 4
// bytes of prefetch. A acknowledges it. Then a publisher sends a frame for each message. A
// worker receives such frames, and acknowledges them with a count. These counts enter the
// log with the next round, and nobody waits for them.
type queues struct {
	server *server
	news   chan struct{} // next has messages
	room   chan struct{} // one token for each round on its way
	flying chan round    // those rounds, oldest first
	done   uint64        // number of confirmed rounds; owned by the goroutine that calls confirmed

	next struct {
		sync.Mutex
		round
		batch []byte
	}
	// delivering is never held together with next.
	delivering struct {
		sync.Mutex
		all   map[uint64]*queue
		frame []byte // memory for one write to a worker
	}
}

// round is the messages of one frame of the pipeline.
type round []published

type published struct {
	from net.Conn
	to   *queue
	body []byte
}

// queue has the confirmed messages that no worker has got yet.
type queue struct {
	waiting [][]byte
	workers []*worker
	turn    int // of the worker that is asked first
}

type worker struct {
	conn   net.Conn
	credit int // messages that it may get
}

// newQueues returns queues that have at most so many rounds on their way.
func newQueues(s *server, rounds int) *queues {
	q := &queues{server: s, news: make(chan struct{}, 1), room: make(chan struct{}, rounds), flying: make(chan round, rounds)}
	q.delivering.all = map[uint64]*queue{}
	go q.gather()
	return q
}

// receive serves one client until its connection ends.
func (q *queues) receive(conn net.Conn) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	number, prefetch, err := readFrame(r)
	if err != nil || writeAck(conn, 0) != nil {
		return
	}
	q.delivering.Lock()
	if q.delivering.all[number] == nil {
		q.delivering.all[number] = &queue{}
	}
	its := q.delivering.all[number]
	q.delivering.Unlock()
	if len(prefetch) == 0 {
		q.servePublisher(conn, r, its)
	} else {
		q.serveWorker(conn, r, its, binary.LittleEndian.Uint32(prefetch))
	}
}

func (q *queues) servePublisher(conn net.Conn, r *bufio.Reader, to *queue) {
	for {
		_, body, err := readFrame(r)
		if err != nil {
			return
		}
		q.next.Lock()
		q.next.round = append(q.next.round, published{conn, to, body})
		q.next.batch = appendFrame(q.next.batch, 0, body)
		q.next.Unlock()
		select {
		case q.news <- struct{}{}:
		default:
		}
	}
}

func (q *queues) serveWorker(conn net.Conn, r *bufio.Reader, from *queue, prefetch uint32) {
	w := &worker{conn: conn}
	q.delivering.Lock()
	from.workers = append(from.workers, w)
	q.delivering.Unlock()
	for credit := uint64(prefetch); ; {
		q.delivering.Lock()
		w.credit += int(credit)
		q.deliver(from)
		q.delivering.Unlock()
		var err error
		if credit, err = readAck(r); err != nil {
			return
		}
		q.next.Lock()
		q.next.batch = binary.LittleEndian.AppendUint64(q.next.batch, credit)
		q.next.Unlock()
	}
}

// gather sends all waiting messages as one round, whenever there is room for another.
func (q *queues) gather() {
	for number := uint64(1); ; number++ {
		q.room <- struct{}{}
		var messages round
		var batch []byte
		for len(messages) == 0 {
			<-q.news
			q.next.Lock()
			if messages = q.next.round; len(messages) > 0 {
				batch = append(buffer(len(q.next.batch))[:0], q.next.batch...)
				q.next.round, q.next.batch = nil, q.next.batch[:0]
			}
			q.next.Unlock()
		}
		q.flying <- messages
		q.server.enter(origin{q, number}, batch)
	}
}

// confirmed delivers and confirms the messages of all rounds up to a number.
func (q *queues) confirmed(number uint64) {
	for ; q.done < number; q.done++ {
		messages := <-q.flying
		<-q.room
		q.delivering.Lock()
		for _, m := range messages {
			m.to.waiting = append(m.to.waiting, m.body)
		}
		for _, m := range messages {
			q.deliver(m.to)
		}
		q.delivering.Unlock()
		for _, m := range messages {
			_ = writeAck(m.from, 0) // a client that has disconnected needs none
		}
	}
}

// deliver gives the next worker as many waiting messages as its credit allows, in one write.
// The others get the rest. The caller holds delivering.
func (q *queues) deliver(from *queue) {
	for asked := 0; asked < len(from.workers) && len(from.waiting) > 0; asked++ {
		from.turn = (from.turn + 1) % len(from.workers)
		w := from.workers[from.turn]
		n := min(w.credit, len(from.waiting))
		if n == 0 {
			continue
		}
		frames := q.delivering.frame[:0]
		for _, body := range from.waiting[:n] {
			frames = appendFrame(frames, 0, body)
		}
		q.delivering.frame, from.waiting, w.credit = frames, from.waiting[n:], w.credit-n
		_, _ = w.conn.Write(frames) // workers disconnect only at the end of a run
	}
}
