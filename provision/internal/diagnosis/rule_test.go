package diagnosis

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/randomtest"
)

// incidents returns clusters with pairs of faults, which between them fire and hide most rules.
func incidents() (all []Evidence) {
	for _, first := range faults() {
		for _, second := range faults() {
			all = append(all, trouble{"b": first, "c": second}.evidence(3))
		}
	}
	return append(all,
		after(3, alarm("CORRUPT", 0xb), on("a", hashes("2")), on("c", ahead(time.Hour)), backup(losesSnapshots), unlisted("d", false)),
		after(3, on("c", stops), runs(APIServer{Machine: "a", NoStore: true}), unreadAPIServer("k"), storeIsDown),
		after(3, on("c", func(h *machine) { h.answer.View.ClusterID = 0xc2 })))
}

func TestShufflingTheRulesChangesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(randomtest.Seed(t), 0))
	for i, e := range incidents() {
		before, _ := json.Marshal(e)
		want, shuffled := Of(e), slices.Clone(rules())
		random.Shuffle(len(shuffled), func(a, b int) { shuffled[a], shuffled[b] = shuffled[b], shuffled[a] })
		c := withoutOutcasts(e)
		for range 2 { // the second run would see what a rule has left behind
			got := inOrderOfRepair(c, withoutSideIssues(evaluate(c, shuffled)))
			if !reflect.DeepEqual(got, want) { //nolint:govet // the errors in both are those of one evidence
				t.Errorf("incident %d:\n got %s\nwant %s", i, summary(got), summary(want))
			}
		}
		if after, _ := json.Marshal(e); !bytes.Equal(before, after) {
			t.Errorf("incident %d: a rule has changed the evidence", i)
		}
	}
}

// failEach fails each reading of a struct in turn. It returns their subjects.
func failEach[T any](t *testing.T, within func(*Evidence) *T) (subjects []subject) {
	for field := range reflect.TypeFor[T]().Fields() {
		e := after(3, runs(APIServer{Machine: "a"}), unlisted("d", false), func(s *scenario) {
			s.Former, s.ledger.Kubernetes.Created = []FormerMember{{}}, 1
		})
		r, isReading := reflect.ValueOf(within(&e)).Elem().FieldByIndex(field.Index).Addr().Interface().(interface {
			json.Unmarshaler
			Failed() bool
		})
		topic := field.Tag.Get("check")
		if !isReading || topic == "-" {
			continue
		}
		if err := r.UnmarshalJSON([]byte(`{"State": "failed", "Error": "<broken>"}`)); err != nil || topic == "" {
			t.Errorf("%s needs the tag check (%v)", field.Name, err)
		}
		if found := Of(e); !strings.Contains(textsOf(found), "<broken>") {
			t.Errorf("no finding has the error of %s: %s", field.Name, summary(found))
		}
		subjects = append(subjects, e.FailedReads()[0].subject)
	}
	return subjects
}

func TestEveryFailedReadingIsReported(t *testing.T) {
	subjects := slices.Concat(
		failEach(t, func(e *Evidence) *Evidence { return e }),
		failEach(t, func(e *Evidence) *Host { return &e.Hosts[1] }),
		failEach(t, func(e *Evidence) *APIServerHost { return &e.APIServerHosts[0] }),
		failEach(t, func(e *Evidence) *UnlistedMember { return &e.Unlisted[0] }),
		failEach(t, func(e *Evidence) *FormerMember { return &e.Former[0] }))
	for _, match := range regexp.MustCompile(`subject = "(.+)"`).FindAllStringSubmatch(textOf(t, "failedreads.go"), -1) {
		if !slices.Contains(subjects, subject(match[1])) {
			t.Errorf("no reading is called %s", match[1])
		}
	}
}

func TestRulesHandleEveryFailedReading(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	ignoresFailure := regexp.MustCompile(`\.OrZero\(\)|, _ :?= .*\.Get\(\)`)
	for _, file := range files {
		if found := ignoresFailure.FindString(textOf(t, file)); found != "" && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s takes the value of a reading that may have failed: %s", file, found)
		}
	}
}
