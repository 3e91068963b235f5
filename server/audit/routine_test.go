package audit

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestRoutinePushesNoActOut(t *testing.T) {
	r := open(t, 2000, 2)
	r.Record(Record{Action: "SuspendCluster", Outcome: Done})
	for range 100 {
		r.Record(Record{Action: "queue.declare", Outcome: Done, Class: Routine})
		r.Record(Record{Method: "keeper", Action: "DeleteDurable", Outcome: Done})
	}
	r.Record(Record{Method: "keeper", Action: "StopServer", Outcome: Refused})
	if got := r.records(r.path); len(got) != 2 || got[0].Action != "SuspendCluster" {
		t.Errorf("the main file has %+v", got)
	}
	if files, err := filepath.Glob(r.path + RoutineSuffix + "*"); len(files) != 2 {
		t.Errorf("routine has the files %q: %v", files, err)
	}
}

func TestProgramsHaveAShareOfTheMainFile(t *testing.T) {
	const changes = programsShare / maxText
	r := open(t, maxSize, 2)
	change := Record{Action: "queue.delete", Object: strings.Repeat("q", maxText), Outcome: Done, Class: OfProgram}
	for range changes {
		r.Record(change)
	}
	r.Record(Record{Action: "Unsubscribe", Outcome: Done})
	r.Record(Record{Action: "Purge", Outcome: Done})
	r.now = r.now.Add(programsPeriod)
	r.Record(change)
	main, routine := r.records(r.path), r.records(r.path+RoutineSuffix)
	if len(main)+len(routine) != changes+4 {
		t.Errorf("the files have %d and %d records, want %d together", len(main), len(routine), changes+4)
	}
	for i, want := range []string{"records diverted", "Purge", "queue.delete"} {
		if got := main[len(main)-3+i]; got.Action != want {
			t.Errorf("the main file has %+v, want %s", got, want)
		}
	}
}
