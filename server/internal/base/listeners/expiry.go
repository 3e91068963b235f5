package listeners

import (
	"context"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/internal/base/process"
)

const (
	// certificatesEvery is how often a server looks for certificates that expire. It reports each
	// condition once in remindEvery.
	certificatesEvery = time.Minute
	remindEvery       = 24 * time.Hour
)

// Watch reports problems of the certificates until the process stops. peerCA is the file of the servers' authority.
func (t *TLS) Watch(pr *process.Process, peerCA string) {
	pr.Run(func(ctx context.Context) { t.noteExpiry(ctx, pr) }, func(ctx context.Context) { t.logProblems(ctx, pr, peerCA) })
}

// noteExpiry makes events of certificates that expire, until ctx ends.
func (t *TLS) noteExpiry(ctx context.Context, pr *process.Process) {
	if t.Own == nil && t.Peer == nil {
		return
	}
	var told map[string]time.Time
	for {
		expired, soon := t.Expiring(time.Now())
		still := map[string]time.Time{}
		for kind, texts := range map[eventlog.Kind][]string{eventlog.CertExpired: expired, eventlog.CertExpiring: soon} {
			for _, text := range texts {
				if still[text] = told[text]; time.Since(still[text]) >= remindEvery {
					pr.Events.Add(kind, "", "%s", text)
					still[text] = time.Now()
				}
			}
		}
		told = still
		if !process.Pause(ctx, certificatesEvery) {
			return
		}
	}
}

// logProblems logs once a day what is wrong with the certificates.
func (t *TLS) logProblems(ctx context.Context, pr *process.Process, peerCA string) {
	for {
		if t.OneAuthority() {
			pr.Logger.Warn("the CA of the servers also vouches for clients, so only its name and usage tell the certificate of a server from that of a client; "+
				"give --peer-tls-ca a CA of its own", "ca", peerCA)
		}
		expired, soon := t.Expiring(time.Now())
		for _, text := range expired {
			pr.Logger.Error("this server needs a new certificate", "err", text)
		}
		for _, text := range soon {
			pr.Logger.Warn("this server soon needs a new certificate", "err", text)
		}
		if !process.Pause(ctx, 24*time.Hour) {
			return
		}
	}
}
