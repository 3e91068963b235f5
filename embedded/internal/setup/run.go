package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/inproc"
)

const (
	// lookEvery is how often a server looks whether it has become the leader of the realm.
	lookEvery = 50 * time.Millisecond
	// headStart is how long the other servers leave the work to that leader, which may lack the settings. It only saves work.
	headStart = 10 * time.Second
	// longestPause bounds the wait after a failure, which doubles from lookEvery on.
	longestPause = 5 * time.Second
	// quietFor is how long failures are no news: servers that start together do not answer each other at once.
	quietFor = 2 * time.Second
)

// Run returns when the realm is set up, by whichever server, or when ctx ends.
func (p *Plan) Run(ctx context.Context, s *inproc.Setup) {
	if !await(ctx, s, func(v *catalog.View) bool { return v != nil && v.Founded }) {
		return
	}
	began, pause, told := time.Now(), lookEvery, ""
	for ctx.Err() == nil {
		v, _ := s.Watch()
		if v.IsSetUp() {
			if v.Realm.Security == nil && !p.config.SetupOpen {
				s.Logger().Error("the realm has another definition already, without security; the setup does not secure it")
			}
			if why := s.AwaitsData(); why != "" {
				s.Logger().Error("the realm waits", "why", why)
			}
			s.Logger().Info("the realm is set up; the settings of the setup have no further effect", "advice", firstrealm.LaterChanges)
			return
		}
		if s.Leads() || time.Since(began) > headStart {
			err := p.step(ctx, s, v)
			if now, _ := s.Watch(); err == nil || now.IsSetUp() || ctx.Err() != nil {
				continue
			}
			if why := explain(err); why != told && time.Since(began) > quietFor {
				s.Logger().Warn("the setup has failed; this server tries again", "err", why)
				told = why
			}
			pause = min(2*pause, longestPause)
		}
		waiting, cancel := context.WithTimeout(ctx, pause)
		await(waiting, s, func(now *catalog.View) bool { return now != v })
		cancel()
	}
}

// await reports whether the view has met a condition before ctx ended.
func await(ctx context.Context, s *inproc.Setup, met func(*catalog.View) bool) bool {
	for {
		v, changed := s.Watch()
		if met(v) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

// explain returns the text of an error, with the problems of a definition.
func explain(err error) string {
	parts := []string{err.Error()}
	if f, ok := errors.AsType[*fault.Fault](err); ok {
		for _, p := range f.Problems {
			parts = append(parts, p.GetPath()+": "+p.GetMessage())
		}
	}
	return strings.Join(parts, "; ")
}

// step does the next thing that the realm of v lacks.
func (p *Plan) step(ctx context.Context, s *inproc.Setup, v *catalog.View) (err error) {
	if v.Importing {
		if err := p.importAll(ctx, s, v.Realm); err != nil {
			return err
		}
		return s.End(ctx)
	}
	if p.first == nil {
		if p.first, err = p.compose(v.Site(), s.Logger()); err != nil {
			return err
		}
		if p.seesBackups(ctx, s.Logger()) {
			p.first.Document = slices.Concat(p.first.Document, []byte(firstrealm.SawBackups))
		}
	}
	return s.Define(ctx, *p.first)
}

// seesBackups reports whether backup_to has a finished backup. The new realm has made none, so that is of another realm.
// With --load, the data comes from saved states instead.
func (p *Plan) seesBackups(ctx context.Context, log *slog.Logger) bool {
	if p.config.BackupTo == "" || p.config.Load {
		return false
	}
	found, err := p.hasBackups(ctx, p.config.BackupTo)
	if !found && err != nil {
		log.Warn("the setup cannot see whether backup_to has the backups of another realm, so the new realm serves programs", "err", err)
	}
	return found
}

// importAll fills the virtual hosts. It gives up when another server has ended the setup.
func (p *Plan) importAll(ctx context.Context, s *inproc.Setup, r *realm.Realm) error {
	if p.broker == nil {
		return errors.New("the setup has begun with RabbitMQ's definitions; give --setup-definitions to all servers")
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		await(ctx, s, (*catalog.View).IsSetUp)
		cancel()
	})
	c, err := client.Connect(ctx, s.Address(), client.WithName("setup"), client.WithProxy(client.ProxyAlways), client.WithoutLeanTransport(),
		client.WithDialer(func(context.Context, string) (net.Conn, error) { return s.Dial(ctx), nil }), client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	watching.Go(func() {
		<-ctx.Done()
		_ = c.Close(ctx) // this also ends the calls that outlive their context
	})
	for _, h := range p.broker.Hosts {
		if err := importHost(ctx, c, r, h, s.Logger()); err != nil {
			return fmt.Errorf("virtual host %q: %w", h.Name, err)
		}
	}
	return nil
}

func importHost(ctx context.Context, c *client.Client, r *realm.Realm, h *rabbit.Host, log *slog.Logger) error {
	v, listed := virtualHost(r, h.Name)
	if !listed {
		return errors.New("the setup has begun with a file that lacks it; give that file to all servers")
	}
	verdicts, err := amqp.PlanImport(ctx, c, v, h.Definitions)
	if err != nil {
		return err
	}
	var work []amqp.Definition // also what exists: an earlier attempt may have ended before the policies were in force
	var refused []rabbit.Omission
	var notes []string
	for i, d := range h.Definitions {
		notes = append(notes, verdicts[i].Warnings...)
		if why := verdicts[i].Refusal; why != "" {
			refused = append(refused, rabbit.Omission{VHost: h.Name, Kind: d.Kind, Name: d.Name, Why: why})
		} else {
			work = append(work, d)
		}
	}
	log.Info("importing RabbitMQ's definitions", "vhost", h.Name, "count", len(work))
	if err := amqp.Import(ctx, c, v, work, func() {}); err != nil {
		return err
	}
	report(log, refused, notes)
	return nil
}
