package bench

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
)

// maxReceive is the most messages that one request of the data API publishes or receives.
const maxReceive = 1000

// httpBroker is Perdure's HTTP data API as a Broker. Each caller has a connection with HTTP/1.1. The callers are
// dealt to the servers, as a load balancer deals them, so most do not talk to the leader.
//
// The load shares its processors with the servers, and http.Client with encoding/json would take two fifths of them.
// So a caller writes its requests itself, and searches the answers for their keys. A quote within a JSON string
// follows a backslash, so only real keys match.
type httpBroker struct {
	load      *Load
	addresses []string
	tls       *tls.Config // nil without TLS
	callers   int

	interested         atomic.Bool
	receives, received atomic.Int64
}

func (b *httpBroker) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	c, err := b.caller(ctx, queue, "/messages")
	if err != nil {
		return nil, err
	}
	var question []byte
	count := max(1, b.load.Together)
	return func(body []byte) error {
		question = append(question[:0], `{"messages":[`...)
		for range count {
			question = append(base64.StdEncoding.AppendEncode(append(question, `{"body_base64":"`...), body), `"},`...)
		}
		question = append(question[:len(question)-1], "]}"...)
		header := ""
		if b.load.Protocol == ProtocolHTTPKeys {
			header = "Idempotency-Key: " + rand.Text() + "\r\n"
		}
		answer, err := c.post(header, question)
		if err != nil {
			return err
		}
		if ids := bytes.Count(listOf(answer, `"ids":[`), []byte(`"`)) / 2; ids != count {
			return fmt.Errorf("the server confirms %d of %d messages", ids, count)
		}
		b.interested.Store(bytes.Contains(answer, []byte(`"interested":true`)))
		return nil
	}, nil
}

// Worker acknowledges the messages of each receive with the next one.
func (b *httpBroker) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	c, err := b.caller(ctx, queue, "/durables/"+sharedDurable+"/receive")
	if err != nil {
		return nil, err
	}
	head := fmt.Appendf(nil, `{"max":%d,"ack":[`, prefetch)
	return func() error {
		for question, held := bytes.Clone(head), 0; ; {
			answer, err := c.post("", append(bytes.TrimSuffix(question, []byte(",")), "]}"...))
			if err == nil {
				err = allAcknowledged(answer, held)
			}
			if err != nil {
				return err
			}
			question, held = append(question[:0], head...), 0
			err = eachReceived(answer, func(receipt, body []byte) {
				handle(body)
				question, held = append(append(append(question, '"'), receipt...), `",`...), held+1
			})
			if err != nil {
				return err
			}
			b.receives.Add(1)
			b.received.Add(int64(held))
		}
	}, nil
}

// eachReceived calls handle for each message in the answer to a receive.
func eachReceived(answer []byte, handle func(receipt, body []byte)) (err error) {
	var receipt, body []byte
	for {
		found := false
		if _, answer, found = bytes.Cut(answer, []byte(`"receipt":"`)); !found {
			return nil
		}
		receipt, answer, _ = bytes.Cut(answer, []byte(`"`))
		_, answer, _ = bytes.Cut(answer, []byte(`"body":`))
		if encoded, ok := bytes.CutPrefix(answer, []byte(`null,"body_base64":"`)); ok {
			encoded, answer, _ = bytes.Cut(encoded, []byte(`"`))
			body, err = base64.StdEncoding.AppendDecode(body[:0], encoded)
		} else { // the body happens to be UTF-8
			var text string
			err = json.NewDecoder(bytes.NewReader(answer)).Decode(&text)
			body = append(body[:0], text...)
		}
		if err != nil {
			return fmt.Errorf("the body of a received message cannot be read: %w", err)
		}
		handle(receipt, body)
	}
}

// listOf returns the elements of the list that follows start in an answer. They must not contain a bracket.
func listOf(answer []byte, start string) []byte {
	at := bytes.LastIndex(answer, []byte(start))
	if at < 0 {
		return nil
	}
	list, _, _ := bytes.Cut(answer[at+len(start):], []byte("]"))
	return list
}

// allAcknowledged returns an error unless an answer has n good results of acknowledgements.
func allAcknowledged(answer []byte, n int) error {
	if results := listOf(answer, `"ack":[`); bytes.Count(results, []byte(`"OK"`)) != n {
		return fmt.Errorf("the server answers %d acknowledgements with [%.200s]", n, results)
	}
	return nil
}

// httpCaller sends one request after the other to one route.
type httpCaller struct {
	conn    net.Conn
	in      *bufio.Reader
	head    string // of each request
	request []byte
	answer  bytes.Buffer
}

// caller returns the next caller. Its connection ends with ctx.
func (b *httpBroker) caller(ctx context.Context, queue int, route string) (*httpCaller, error) {
	address, dial := b.addresses[b.callers%len(b.addresses)], new(net.Dialer).DialContext
	b.callers++
	if b.tls != nil {
		dial = (&tls.Dialer{Config: b.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	path := "/v1/endpoints/" + url.PathEscape(numbered(b.load.Endpoint, queue)) + route
	head := "POST " + path + " HTTP/1.1\r\nHost: " + address + "\r\nContent-Type: application/json\r\n"
	return &httpCaller{conn: conn, in: bufio.NewReader(conn), head: head}, nil
}

// post sends a request with further lines of its header. The answer is valid until the next call.
func (c *httpCaller) post(header string, question []byte) ([]byte, error) {
	r := append(append(append(c.request[:0], c.head...), header...), "Content-Length: "...)
	c.request = append(append(strconv.AppendInt(r, int64(len(question)), 10), "\r\n\r\n"...), question...)
	if _, err := c.conn.Write(c.request); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	c.answer.Reset()
	if _, err := c.answer.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s: %s", c.conn.RemoteAddr(), response.Status, bytes.TrimSpace(c.answer.Bytes()))
	}
	return c.answer.Bytes(), nil
}
