package lean

import (
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// violation is a fault of the peer that ends the connection.
type violation struct {
	code http2.ErrCode
	what string
}

func (v violation) Error() string { return fmt.Sprintf("the peer has sent %s (%v)", v.what, v.code) }

var (
	errFlood       = violation{http2.ErrCodeEnhanceYourCalm, "too many frames that carry no work"}
	errUnread      = violation{http2.ErrCodeEnhanceYourCalm, "too many frames without reading the answers"}
	errHeaderList  = violation{http2.ErrCodeEnhanceYourCalm, "headers that are too large"}
	errIdleStream  = violation{http2.ErrCodeProtocol, "a frame of a stream that has not begun"}
	errWindowLimit = violation{http2.ErrCodeFlowControl, "a window that is too large"}
)

// read handles frames until it must return an error.
func (c *conn) read() error {
	if c.server {
		preface := make([]byte, len(http2.ClientPreface))
		if _, err := io.ReadFull(c.net, preface); err != nil {
			return err
		}
		if string(preface) != http2.ClientPreface {
			return violation{http2.ErrCodeProtocol, "a wrong preface"}
		}
	}
	for {
		c.in.N = int64(c.MaxHeaderList + frameHeaderLen + maxFrame) // this ends an endless row of continuations
		err := c.readFrame()
		if err == nil {
			continue
		}
		if code, ok := errors.AsType[http2.ConnectionError](err); ok {
			return violation{http2.ErrCode(code), "a wrong frame"}
		}
		switch {
		case errors.Is(err, http2.ErrFrameTooLarge):
			return violation{http2.ErrCodeFrameSize, "a frame that is too large"}
		case c.in.N <= 0:
			return errHeaderList
		}
		return err
	}
}

// readFrame handles one frame, with its continuations. The framer checks the size and the order of all frames, and
// parses all but those of data.
func (c *conn) readFrame() error {
	h, err := c.framer.ReadFrameHeader()
	if err != nil {
		return err
	}
	if c.watcher != nil {
		c.watcher.Receives(byte(h.Type), byte(h.Flags), h.StreamID, int(h.Length))
	}
	var f http2.Frame
	var data *[]byte
	if h.Type == http2.FrameData {
		data, err = c.readData(h)
	} else {
		f, err = c.framer.ReadFrameForHeader(h)
	}
	if _, ofStream := err.(http2.StreamError); err != nil && !ofStream {
		return err
	}
	c.heard.Store(int64(c.age()))

	c.mu.Lock()
	defer c.release()
	switch {
	case c.err != nil:
		return c.err
	case !c.greeted && (h.Type != http2.FrameSettings || h.Flags.Has(http2.FlagSettingsAck)):
		return violation{http2.ErrCodeProtocol, "no settings at first"}
	case data != nil:
		err = c.data(h, data)
	case err == nil:
		err = c.control(f)
	}
	if wrong, ok := err.(http2.StreamError); ok {
		err = c.refuse(h, wrong)
	}
	if err != nil {
		return err
	}
	return c.excess()
}

// readData returns the payload of a frame of data without its padding, in pooled memory.
func (c *conn) readData(h http2.FrameHeader) (*[]byte, error) {
	data := buffers.Get(int(h.Length))
	b := *data
	if _, err := io.ReadFull(c.net, b); err != nil {
		return nil, err
	}
	if h.Flags.Has(http2.FlagDataPadded) {
		if len(b) == 0 || int(b[0]) >= len(b) {
			return nil, violation{http2.ErrCodeProtocol, "more padding than data"}
		}
		*data = b[:copy(b, b[1:len(b)-int(b[0])])]
	}
	return data, nil
}

// The caller of the remaining methods has locked c.mu.

// excess returns an error if the peer floods the connection.
func (c *conn) excess() error {
	if c.allowance < 0 {
		earned := (c.age() - c.restored) / allowanceEvery
		c.restored += earned * allowanceEvery
		if c.allowance += int(min(earned, time.Duration(firstAllowance))); c.allowance < 0 {
			return errFlood
		}
	}
	if c.unsent > mostUnsent {
		return errUnread
	}
	return nil
}

func (c *conn) earn(n int) { c.allowance = min(c.allowance+n, mostAllowance) }

// find returns an open stream, or nil if the stream has ended. Frames of such a stream may still be on their way.
func (c *conn) find(id uint32) (*stream, error) {
	if id%2 == 0 || id > c.last {
		return nil, errIdleStream
	}
	return c.streams[id], nil
}

// data takes the payload of a frame.
func (c *conn) data(h http2.FrameHeader, data *[]byte) error {
	s, err := c.find(h.StreamID)
	if err != nil {
		return err
	}
	// The windows of the streams bound the memory. So a stream that nobody reads does not stop the others.
	if c.received += int(h.Length); c.received >= c.ConnectionWindow/4 {
		c.grant(0, c.received)
		c.received = 0
	}
	last := h.Flags.Has(http2.FlagDataEndStream)
	if len(*data) == 0 && (!last || s == nil) {
		c.allowance--
	}
	switch {
	case s == nil:
		buffers.Put(data)
		return nil
	case s.peerDone:
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeStreamClosed}
	case !c.server && !s.answered:
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeProtocol, Cause: errors.New("data before the headers")}
	case int(h.Length) > s.credit:
		return violation{http2.ErrCodeFlowControl, "more data than its window allows"}
	}
	s.receive(data, int(h.Length))
	switch {
	case last && c.server:
		s.halfClose()
	case last:
		s.conclude(status.Error(codes.Internal, "the server has closed the stream without trailers"))
	}
	return nil
}

// control handles a frame that has no data.
func (c *conn) control(frame http2.Frame) error {
	if f, ok := frame.(*http2.MetaHeadersFrame); ok {
		if f.Truncated {
			return errHeaderList
		}
		return c.side.receiveHeaders(f)
	}
	c.allowance--
	switch f := frame.(type) {
	case *http2.WindowUpdateFrame:
		return c.windowUpdate(f)
	case *http2.RSTStreamFrame:
		c.keep()
		s, err := c.find(f.StreamID)
		if s != nil {
			s.unseen = f.ErrCode == http2.ErrCodeRefusedStream && !s.answered
			s.end(resetStatus(s.ctx, f.ErrCode))
		}
		return err
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return c.settings(f)
		}
	case *http2.PingFrame:
		if f.IsAck() {
			c.side.pong(f.Data)
		} else {
			_ = c.framer.WritePing(true, f.Data)
			c.owe(answerWeight)
		}
	case *http2.GoAwayFrame:
		return c.side.goAway(f)
	case *http2.PushPromiseFrame, *http2.ContinuationFrame:
		return violation{http2.ErrCodeProtocol, "an unexpected frame"}
	}
	return nil
}

func (c *conn) windowUpdate(f *http2.WindowUpdateFrame) error {
	more := int(f.Increment)
	if f.StreamID == 0 {
		if c.window > maxWindow-more {
			return errWindowLimit
		}
		c.window += more
		c.due = c.due || len(c.ready) > 0
		return nil
	}
	s, err := c.find(f.StreamID)
	if s != nil && !s.allow(more) {
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeFlowControl}
	}
	return err
}

func (c *conn) settings(f *http2.SettingsFrame) error {
	c.allowance -= settingsCost
	before := c.peerWindow
	if err := f.ForeachSetting(func(s http2.Setting) error {
		switch value := int(min(s.Val, maxWindow)); s.ID {
		case http2.SettingInitialWindowSize:
			c.peerWindow = value
		case http2.SettingMaxConcurrentStreams:
			c.peerStreams = value
		case Mark.ID:
			c.direct = true
		case http2.SettingMaxHeaderListSize:
			c.peerHeaderList = value
		case http2.SettingHeaderTableSize:
			// The table never grows again. That could take two updates in one block, and Go's decoder refuses the second.
			c.encoder.SetMaxDynamicTableSize(min(s.Val, c.encoder.MaxDynamicTableSize()))
		}
		return s.Valid()
	}); err != nil {
		return err
	}
	_ = c.framer.WriteSettingsAck()
	c.owe(answerWeight)
	if c.peerWindow != before {
		for _, s := range c.streams {
			if !s.allow(c.peerWindow - before) {
				return errWindowLimit
			}
		}
	}
	c.greeted = true
	c.roomy.Broadcast()
	c.side.changed()
	return nil
}

// refuse resets the stream of a frame that is wrong, or for which there is no room.
func (c *conn) refuse(h http2.FrameHeader, wrong http2.StreamError) error {
	if c.allowance--; wrong.Code != http2.ErrCodeRefusedStream {
		c.owe(answerWeight)
	}
	if c.server && h.Type == http2.FrameHeaders {
		c.last = max(c.last, h.StreamID)
	}
	s, err := c.find(h.StreamID)
	switch {
	case s != nil:
		s.reset(wrong.Code, status.Errorf(codes.Internal, "the peer has sent a wrong frame: %v", wrong))
	case err == nil:
		c.reset(h.StreamID, wrong.Code)
	}
	return err
}
