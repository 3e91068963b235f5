package audit

import "time"

// Programs create and delete queues all day. In one series of files, their records would push out those of operators within hours.
// So routine has a series of its own, and programs add at most programsShare bytes a day to the main one. The log drops no record of a change.
//
// For example, the records of an exclusive queue are in audit.log.routine. The deletion of a lasting queue is in audit.log, unless programs
// have made thousands of such changes that day. Then one line in audit.log says where the others are.

const (
	// RoutineSuffix makes the path of the file for routine from that of the main file.
	RoutineSuffix = ".routine"
	// programsShare lets the main files last for 90 days, whatever programs change.
	programsShare  = 1 << 20
	programsPeriod = 24 * time.Hour
)

// Class decides which file gets a record. Refusals are always in the main file.
type Class int

// The classes. The zero Class is that of an operator's act.
const (
	OfProgram Class = iota + 1 // a lasting change that a program may have made
	Routine                    // it concerns something temporary
)

// class returns the class of a record, also for the calls of gRPC, which state none.
func (r *Record) class() Class {
	switch {
	case r.Outcome == Refused:
		return 0
	case r.Method == "keeper":
		return Routine
	case r.Action == "EnsureDurable" || r.Action == "Unsubscribe" || r.Action == "UnsubscribeOnce":
		return OfProgram
	}
	return r.Class
}

// share counts the bytes that programs have recorded in the present period.
type share struct {
	begun time.Time
	bytes int64
}

// seriesFor returns the files that get a record.
func (l *Log) seriesFor(r Record, now time.Time) *series {
	switch r.class() {
	case Routine:
		return &l.routine
	case OfProgram:
		s := &l.programs
		if now.Sub(s.begun) >= programsPeriod {
			*s = share{begun: now}
		}
		if s.bytes > programsShare {
			return &l.routine
		}
		s.bytes += int64(len(l.main.line(r, now)))
		if s.bytes > programsShare {
			until := s.begun.Add(programsPeriod).UTC().Format(time.RFC3339)
			l.main.write(Record{Action: "records diverted", Object: "changes of programs until " + until + ", to " + l.routine.options.Path, Outcome: Done}, now)
			return &l.routine
		}
	}
	return &l.main
}
