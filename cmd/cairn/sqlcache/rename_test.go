package sqlcache

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/event"
)

// rename renames Done to Completed. more holds further members of the renaming version.
func (s *shop) rename(more string) {
	for i, body := range []string{`{"schema":{}}`, `{"schema":{},"renamed":"Completed","upcast":"data","examples":[{"old":{},"new":{}}]` + more + `}`} {
		if _, err := s.client("").RegisterSchema(s.t.Context(), "Done", uint32(i+1), []byte(body)); err != nil {
			s.t.Error(err)
		}
	}
}

func TestAsk_RenamedType(t *testing.T) {
	for _, c := range []struct{ more, shown, other string }{{"", "Completed", "Done"}, {`,"unnamed":1`, "Done", "Completed"}} {
		s := openShop(t)
		s.add("task-1", "Done", `{"status":"`+c.other+`"}`)
		s.add("task-2", "Opened", `{}`)
		s.expect("select count(*) from events where type = 'Done'", "1;")
		s.rename(c.more)
		if _, err := s.client("").Append(t.Context(), "task-2", []event.Event{{Type: "Completed", Data: []byte(`{}`)}}); err != nil {
			t.Fatal(err)
		}
		names := strings.NewReplacer("SHOWN", c.shown, "OTHER", c.other, "other", strings.ToLower(c.other))
		for _, q := range []struct{ query, want, warning string }{
			{"select count(*) from events where type = 'SHOWN'", "2;", ""},
			{"select type, count(*) from events where 'OTHER' = type group by 1", "SHOWN 2;", "selects"},
			{"select count(*) from events where type <> 'OTHER'", "1;", "selects"},
			{"select count(*) from events where type in ('OTHER', 'A')", "2;", "selects"},
			{"select count(*) from events where type in ('OTHER', 'A', 'B', 'C')", "2;", "selects"},
			{"select count(*) from events where type not in ('OTHER', 'A', 'B', 'C')", "1;", "selects"},
			{"select sum(case t when 'OTHER' then 1 end) from (select type t from events order by id limit 9)", "2;", "selects"},
			{"select 'OTHER', count(*) from events where type = 'OTHER' and data->>'status' = 'OTHER'", "OTHER 1;", "selects"},
			{"select (select count(*) from events where type = 'OTHER'), (select count(*) from events where type = 'SHOWN')", "2 2;", "selects"},
			{"select count(*) from (select 1 from events where type = 'OTHER' union all select 1 from events where type = 'SHOWN')", "2;", "does not match"},
			{"select sum(type = 'OTHER') + sum(type = 'SHOWN') from events", "2;", "does not match"},
			{"select count(*) from events where type like 'OTHER%'", "0;", "does not match"},
			{"select count(*) from events where lower(type) = 'other'", "0;", "does not match"},
			{"select count(*) from events where type like '%o%' and stream not like 'OTHER%'", "3;", ""},
		} {
			query, want := names.Replace(q.query), names.Replace(q.want)
			got, warnings, err := s.try(t.Context(), Question{Query: query})
			if err != nil || got != want {
				t.Errorf("%s = %s, %v, want %s", query, got, err, want)
			}
			if !strings.Contains(warnings, q.warning) || q.warning == "" && warnings != "" {
				t.Errorf("%s: warnings = %q, want %q", query, warnings, q.warning)
			}
		}
	}
}

func TestAsk_RenameDuringLoad(t *testing.T) {
	const query = "select type, count(*) from events group by 1"
	s := openShop(t)
	s.add("task-1", "Done", `{}`)
	s.expect(query, "Done 1;")
	s.add("task-2", "Done", `{}`)
	rename := sync.OnceFunc(func() { s.rename("") })
	s.Replace("GET /v1/events", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("after") {
			rename()
		}
		s.API.ServeHTTP(w, r)
	})
	s.expect(query, "Completed 2;")
}
