package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
)

// broker is the clients of an everyday load on the pipeline. It is the address of A. Type
// queues describes the protocol.
type broker string

// open connects to a queue. The connection ends with ctx.
func (b broker) open(ctx context.Context, queue int, prefetch []byte) (net.Conn, *bufio.Reader, error) {
	conn, err := net.Dial("tcp", string(b))
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the pipeline: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	r := bufio.NewReaderSize(conn, 32<<10)
	if err = writeFrame(conn, uint64(queue), prefetch); err == nil {
		_, err = readAck(r)
	}
	return conn, r, err
}

func (b broker) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	conn, r, err := b.open(ctx, queue, nil)
	if err != nil {
		return nil, err
	}
	return func(body []byte) error {
		if err := writeFrame(conn, 0, body); err != nil {
			return err
		}
		_, err := readAck(r)
		return err
	}, nil
}

// Worker acknowledges the messages that it has handled when no other one has arrived.
func (b broker) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	conn, r, err := b.open(ctx, queue, binary.LittleEndian.AppendUint32(nil, uint32(prefetch)))
	if err != nil {
		return nil, err
	}
	return func() error {
		for handled := uint64(1); ; handled++ {
			_, body, err := readFrame(r)
			if err != nil {
				return err
			}
			handle(body)
			pool.Put(&body)
			if r.Buffered() == 0 {
				if err := writeAck(conn, handled); err != nil {
					return err
				}
				handled = 0
			}
		}
	}, nil
}
