package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// LogLevels implements perdurepb.AdminServer.
func (adm *Admin) LogLevels(context.Context, *perdurepb.LogLevelsRequest) (*perdurepb.LogLevelsResponse, error) {
	r := &perdurepb.LogLevelsResponse{Server: adm.Process.Name}
	for _, st := range adm.Process.Levels.States() {
		l := &perdurepb.LogLevel{Component: string(st.Component), Level: loglevel.Name(st.Level), Start: loglevel.Name(st.Start)}
		if !st.Until.IsZero() {
			l.LeftMs = uint64(max(1, time.Until(st.Until).Milliseconds()))
		}
		r.Components = append(r.Components, l)
	}
	return r, nil
}

// SetLogLevels implements perdurepb.AdminServer.
func (adm *Admin) SetLogLevels(ctx context.Context, m *perdurepb.SetLogLevelsRequest) (*perdurepb.LogLevelsResponse, error) {
	spec, err := loglevel.Parse(m.GetLevels())
	switch {
	case m.GetRevert() && (m.GetLevels() != "" || m.GetForMs() != 0):
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "a reset of the log levels takes neither levels nor a duration")
	case m.GetRevert():
		adm.Process.Levels.Reset()
	case err != nil:
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "log levels: %v", err)
	case m.GetForMs() > uint64(guard.LongestLogLevel.Milliseconds()):
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "log levels can be changed for 30 days at most; without a duration, they last until the server restarts")
	default:
		adm.Process.Levels.Set(spec, time.Duration(m.GetForMs())*time.Millisecond)
	}
	adm.Process.Logger.Info("an operator changed the log levels", "change", guard.LogLevelsObject(m))
	adm.Process.Events.Add(eventlog.LogLevel, "", "%s%s", guard.LogLevelsObject(m), guard.By(ctx))
	return adm.LogLevels(ctx, nil)
}
