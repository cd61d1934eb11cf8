package sqlcache

import (
	"path/filepath"
	"testing"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/mirror"
	"cairn/event"
)

// Cached tables from earlier releases gain the author column "by", and an erased author's name is removed from it.
func TestAsk_By(t *testing.T) {
	s, ctx := openShop(t), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	operator, err := s.Operator()
	check(err)
	admin := operator.Token(time.Now())
	made, err := s.client(admin).CreateToken(ctx, client.Token{Name: "ann-miller", Rights: event.Rights{Append: []string{"order-*"}}})
	check(err)
	s.add("order-1", "Placed", "{}")
	s.Add(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})
	_, err = s.client(made.Secret).Append(ctx, "order-2", []event.Event{{Type: "Placed"}})
	check(err)
	q := Question{Query: "select by, count(*) from events group by by", Token: admin}
	s.expectOf(q, "<nil> 1;ann-miller 1;")

	files, err := filepath.Glob(filepath.Join(s.dir, "*"+ending))
	check(err)
	db, err := mirror.Open(ctx, files[0])
	check(err)
	var table string
	check(db.QueryRowContext(ctx, "SELECT name FROM "+eventsKept).Scan(&table))
	_, err = db.ExecContext(ctx, "ALTER TABLE "+table+" DROP COLUMN by; UPDATE "+eventsKept+" SET forms = replace(forms, ?, '')", eventsDefinition)
	check(err)
	check(db.Close())
	s.expectOf(q, "<nil> 1;ann-miller 1;")

	check(s.client(admin).RevokeToken(ctx, made.Name))
	_, err = s.client(admin).Erase(ctx, client.ErasureRequest{Positions: []uint64{made.Number}, Reason: "she has left"})
	check(err)
	s.expectOf(Question{Query: "select count(*) from events where by = 'ann-miller'", Token: admin}, "0;")
	if files := s.has("ann-miller"); len(files) > 0 {
		t.Errorf("the name is still in %v", files)
	}
}
