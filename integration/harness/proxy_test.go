package harness

import (
	"net"
	"syscall"
	"testing"
)

// failingListener answers each Accept with its next error.
type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (_ net.Conn, err error) {
	err, l.errs = l.errs[0], l.errs[1:]
	return nil, err
}

func TestProxyAcceptsUntilItIsClosed(t *testing.T) {
	l := &failingListener{errs: []error{syscall.EMFILE, syscall.ECONNABORTED, net.ErrClosed}}
	if (&Proxy{listener: l}).accept(); len(l.errs) > 0 {
		t.Errorf("the proxy has stopped before %v", l.errs)
	}
}
