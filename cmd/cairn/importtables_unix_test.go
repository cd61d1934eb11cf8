//go:build unix

package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/sample"
)

// documentedSource returns the manual's query for a store, without the select list.
func documentedSource(t *testing.T, store string) string {
	found := regexp.MustCompile(`-c 'select row_to_json\(e\)(.*)' \|\n +cairn import --from ` + store).FindStringSubmatch(readText(t, "../../docs/migration.md"))
	if found == nil {
		t.Fatalf("the manual has no command for %s", store)
	}
	return found[1]
}

// storeLayouts presents the table history in the layout of each store.
const storeLayouts = `drop table mt_events, message_store.messages; create extension hstore;
create table history (seq int8, id text, stream text, tenant text, version int8, type text, data jsonb, bdata bytea, meta jsonb, student text,
	archived bool default false, at timestamptz default '2024-01-02');
create view message_store.messages as select id, stream as stream_name, type, version - 1 as position, seq as global_position, data, meta as metadata,
	at::timestamp as time from history;
create view emt_messages as select version as stream_position, seq as global_position, at as created, archived as is_archived, 'E' as message_kind, stream as stream_id,
	coalesce(nullif(tenant, ''), 'emt:default') as partition, id as message_id, type as message_type, data as message_data, meta as message_metadata from history;
create view mt_events as select seq as seq_id, id, stream as stream_id, version, data, bdata, type, at as timestamp,
	coalesce(nullif(tenant, ''), '*DEFAULT*') as tenant_id, meta as headers, archived as is_archived from history;
create view mt_event_tag_student as select student as value, seq as seq_id from history where student is not null;
create view mt_event_tag_course as select 7 as value, seq as seq_id from history where bdata is not null;
create view with_hstore as select m.*, coalesce((select hstore('student', value) from mt_event_tag_student t where t.seq_id = m.seq_id), '') ||
	case when bdata is null then '' else hstore('course', '7') end as tags from mt_events m`

// tableModel generates the history of a store that is based on Postgres.
type tableModel struct {
	r        *rand.Rand
	store    string
	count    int
	versions map[string]int // -1 if the stream is archived
	reused   map[string]bool
	visible  []event.Event
}

// step returns the SQL of one random change.
func (m *tableModel) step() string {
	m.count++
	stream, tenant, suffix, isMarten := fmt.Sprint("s-", m.r.IntN(4)), "", "", m.store == "marten"
	if m.store != "message-db" && m.r.IntN(3) == 0 {
		tenant, suffix = "acme", "@acme"
	}
	name := stream + suffix
	inStream := func(e event.Event) bool { return e.Stream == name }
	where := fmt.Sprintf(" where stream = '%s' and tenant = '%s';", stream, tenant)
	switch action := m.r.IntN(12); {
	case m.versions[name] < 0 && !isMarten:
		return ""
	case m.versions[name] < 0:
		m.visible, m.versions[name], m.reused[name] = slices.DeleteFunc(m.visible, inStream), 0, true
	case action == 0 && m.store != "message-db" && !m.reused[name]:
		m.versions[name] = -1
		return "update history set archived = true" + where
	case action == 1:
		m.visible, m.versions[name] = slices.DeleteFunc(m.visible, inStream), 0
		return "delete from history" + where
	case action == 2 && isMarten:
		return fmt.Sprintf("insert into history values (%d, 't', 'mt_tombstone', '', 1, 'tombstone', '{}');", 10*m.count)
	}
	sql, order := "", m.r.Perm(1+m.r.IntN(3))
	if !isMarten { // only Marten takes sequence numbers out of order
		slices.Sort(order)
	}
	for _, offset := range order {
		seq := 10*m.count + offset
		data := []string{`{"a":"x\n\\y"}`, "[1]", "null"}[m.r.IntN(3)]
		e, binary, student := event.Event{Stream: name, Type: fmt.Sprint("T", seq), Data: []byte(data)}, "null", "null"
		if isMarten && m.r.IntN(4) == 0 {
			e.Data, binary, e.Tags = []byte{0xff, 0}, `'\xff00'`, []string{"course:7" + suffix}
		}
		if isMarten && m.r.IntN(2) == 0 {
			student, e.Tags = `'a", \b'`, append(e.Tags, `student:a", \b`+suffix)
		}
		m.versions[name]++
		m.visible = append(m.visible, e)
		sql += fmt.Sprintf("insert into history values (%d, 'e%d.%d', '%s', '%s', %d, '%s', '%s', %s, %s, %s);", seq, m.count, m.r.IntN(3),
			stream, tenant, m.versions[name], e.Type, data, binary, []string{"null", `'{"b": 1}'`, "'[2]'"}[m.r.IntN(3)], student)
	}
	return sql
}

// checkRandomTables runs the manual's queries on random histories.
func checkRandomTables(t *testing.T, psql func(string) string) {
	psql(storeLayouts)
	r := rand.New(rand.NewPCG(sample.Seed(t), 1))
	tagTables := regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(readText(t, "../../docs/migration.md"))[1]
	for _, store := range slices.Repeat([]string{"message-db", "emmett", "marten"}, sample.Size(1, 20)) {
		m := &tableModel{r: r, store: store, versions: map[string]int{}, reused: map[string]bool{}}
		var queries []string
		for _, table := range []string{tagTables, "with_hstore e"} {
			source := strings.Replace(documentedSource(t, store), "mt_events e", table, 1)
			queries = append(queries, "select row_to_json(e)"+source, "copy (select *"+source+") to stdout csv header")
		}
		sql, round := "truncate history;", 0
		checkCutover(t, r, store, func() (string, []event.Event) {
			for range 20 {
				sql += m.step()
			}
			psql(sql)
			sql, round = "", round+1
			return psql(queries[round%len(queries)]), m.visible
		})
	}
}
