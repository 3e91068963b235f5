package vhost

import "log/slog"

// A newer release may give the entries a meaning that this one would get wrong. For example, this door would drop the messages of a new kind of binding.
//
// So the copy takes nothing that is stored after an unknown version. It keeps its last state, and that state's head. It is then merely outdated, which
// each user of a copy must expect: no transaction on it commits, and no read of the head confirms it. Callers get the reason instead of waiting.
// The door also leaves its group, so that a newer door sweeps and moves the letters.

// Unreadable returns why the host does not understand the stored topology, or nil. The error ends when a known version returns, as after a restore.
func (h *Host) Unreadable() error {
	if err := h.unreadable.Load(); err != nil {
		return *err
	}
	return nil
}

// refuse records that the stored topology has an unknown version.
func (h *Host) refuse(why error) {
	if h.unreadable.Swap(&why) == nil {
		h.Logger.Error("AMQP: this server does not serve a virtual host", slog.String("vhost", h.Name), slog.Any("err", why))
	}
	h.nudge()
}

// mayGoBack reports whether the realm's level may still admit servers of release 0.4.0.
func (h *Host) mayGoBack() bool { return h.Level == nil || h.Level() < 3 }
