package main

import (
	"bufio"
	"flag"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/perdure/perdure/bench/limit/child"
)

const (
	// queued bounds the frames that wait for the disk or for a follower. It is above
	// the sum of all windows; a sender waits when a queue is full.
	queued = 256
	// together is the maximum number of frames that share one sync.
	together = 64
)

// server is A, B or C. Only A has followers. Every error ends the process.
type server struct {
	disk      chan item
	followers []chan item
	appended  chan progress // progress of the disk and of each follower

	// order is held while a frame enters all queues, so that all have the same order.
	// Its holder may wait for a full queue, so goroutines that empty queues must never
	// lock it.
	order struct {
		sync.Mutex
		last uint64 // number of the last received frame
	}
	// waiting is locked last.
	waiting struct {
		sync.Mutex
		origins []origin // of frames that are not confirmed, oldest first
	}
}

// origin is the sender of a frame, and its number there.
type origin struct {
	from   sender
	number uint64
}

// A sender learns up to which number a majority has its frames. One goroutine tells it.
type sender interface{ confirmed(number uint64) }

// remote is a sender at the other end of a connection.
type remote struct{ conn net.Conn }

func (r remote) confirmed(number uint64) {
	_ = writeAck(r.conn, number) // a client that has disconnected needs none
}

// progress says that one of the three has appended everything up to a number.
type progress struct {
	who    int // 0 is our own disk
	number uint64
}

// serve runs the program as a server. It prints its address when it is ready.
func serve(args []string) error {
	child.Follow()
	flags := flag.NewFlagSet("serve", flag.ContinueOnError)
	file := flags.String("file", "", "file to write")
	files := flags.String("files", filesSame, "what kind of file that is")
	size := flags.Int64("size", segmentSize, "bytes of a file that is written over")
	sync := flags.Bool("sync", false, "fdatasync before a batch counts as appended")
	peers := flags.String("followers", "", "addresses of the followers")
	rounds := flags.Int("rounds", 0, "serve queues, with at most so many rounds on their way")
	if err := flags.Parse(args); err != nil {
		return err
	}
	log, err := openLog(*files, *file, *size, *sync)
	if err != nil {
		return err
	}
	s := &server{disk: make(chan item, queued), appended: make(chan progress, queued)}
	if *peers != "" {
		for i, address := range strings.Split(*peers, ",") {
			if err := s.follow(i+1, address); err != nil {
				return err
			}
		}
	}
	go s.writeDisk(log)
	go s.confirm()
	receive := s.receive
	if *rounds > 0 {
		receive = newQueues(s, *rounds).receive
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go receive(conn)
	}
}

// must ends the process after an error, because a server that has lost a batch is
// useless.
func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "limit: server:", err)
		os.Exit(1)
	}
}

// follow connects to a follower. It sends frames and receives acknowledgements.
func (s *server) follow(who int, address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	out := make(chan item, queued)
	s.followers = append(s.followers, out)
	go func() {
		for i := range out {
			must(writeFrame(conn, i.number, i.batch))
			i.done()
		}
	}()
	go func() {
		r := bufio.NewReader(conn)
		for {
			number, err := readAck(r)
			must(err)
			s.appended <- progress{who, number}
		}
	}()
	return nil
}

// receive reads frames from one connection until it ends.
func (s *server) receive(conn net.Conn) {
	r := bufio.NewReaderSize(conn, 256<<10)
	for {
		number, batch, err := readFrame(r)
		if err != nil {
			_ = conn.Close()
			return
		}
		s.enter(origin{remote{conn}, number}, batch)
	}
}

// enter puts a frame into the queues of the disk and of the followers.
func (s *server) enter(o origin, batch []byte) {
	s.order.Lock()
	defer s.order.Unlock()
	s.order.last++
	i := newItem(s.order.last, batch, 1+len(s.followers))
	s.waiting.Lock()
	s.waiting.origins = append(s.waiting.origins, o)
	s.waiting.Unlock()
	for _, f := range s.followers {
		f <- i
	}
	s.disk <- i
}

// writeDisk appends all waiting frames at once, with one sync.
func (s *server) writeDisk(log log) {
	items := make([]item, 0, together)
	for first := range s.disk {
		items = append(items[:0], first)
	more:
		for len(items) < together {
			select {
			case i := <-s.disk:
				items = append(items, i)
			default:
				break more
			}
		}
		must(log.append(items))
		s.appended <- progress{0, items[len(items)-1].number}
		for _, i := range items {
			i.done()
		}
	}
}

// confirm sends each connection an acknowledgement when a majority has appended its
// frames.
func (s *server) confirm() {
	has := make([]uint64, 1+len(s.followers))
	var confirmed uint64
	for p := range s.appended {
		has[p.who] = p.number
	more:
		for {
			select {
			case p := <-s.appended:
				has[p.who] = p.number
			default:
				break more
			}
		}
		if m := majority(has); m > confirmed {
			s.answer(int(m - confirmed))
			confirmed = m
		}
	}
}

// majority returns the number up to which more than half of the three have appended
// everything.
func majority(has []uint64) uint64 {
	sorted := slices.Sorted(slices.Values(has))
	return sorted[(len(sorted)-1)/2]
}

// answer acknowledges the n oldest waiting frames, with one acknowledgement for each
// sender.
func (s *server) answer(n int) {
	last := make(map[sender]uint64, 4)
	s.waiting.Lock()
	for _, o := range s.waiting.origins[:n] {
		last[o.from] = o.number
	}
	s.waiting.origins = append(s.waiting.origins[:0], s.waiting.origins[n:]...)
	s.waiting.Unlock()
	for from, number := range last {
		from.confirmed(number)
	}
}
