package agents

import (
	"context"

	"cairn/client"
	"cairn/fsm/access"
)

// listRows counts the rows of a projection that match, and lists a page of them.
func (b *toolset) listRows(ctx context.Context, args *stateArguments, at client.StateOptions) (*answer, error) {
	prefix, err := b.rowPrefix(ctx, args)
	if err != nil {
		return nil, err
	}
	var failed client.FailedRows
	var deleted client.DeletedRows
	page, err := b.c.RowsPage(ctx, args.Projection, client.RowsOptions{
		Prefix: prefix, Where: args.Where, After: args.Cursor, Limit: maxLines, Count: true, Failed: &failed, Deleted: &deleted, StateOptions: at,
	})
	if client.IsNotFound(err) {
		return nil, argumentErrorf("there is no projection %s: describe_log lists them", word(args.Projection))
	}
	if err != nil {
		return nil, err
	}

	out := new(answer)
	if page.CountCapped {
		out.printf("Matching rows: at least %d. The count was cut off.", page.Count)
	} else {
		out.printf("Matching rows: %d.", page.Count)
	}
	if page.HasStoppedRows {
		out.printf("The projection has stopped rows, so this result may be outdated or incomplete.")
	}
	if failed.Rows > 0 {
		out.printf("Rows that were skipped because where failed for them: %d. The first error:", failed.Rows)
		out.quote(cut(plain(failed.Reason), maxListed))
	}
	if deleted.Streams > 0 {
		out.printf("Streams that were deleted since, whose rows are missing: %d.", deleted.Streams)
	}

	for i, row := range page.Rows {
		line := word(row.Key) + " "
		if row.Failed != nil {
			line += "(stopped) "
		}
		line += cut(plain(string(row.State)), maxListed)
		leavesRoomForCursor := len(line)+max(len(word(page.Next)), len(word(row.Key))) < out.room()
		if i > 0 && !leavesRoomForCursor {
			page.Next = page.Rows[i-1].Key
			break
		}
		out.quote(line)
	}

	looked := logPosition{position: page.AsOf, log: page.Log}
	if page.Next != "" {
		out.printf("There may be more: call again with as_of=%s and cursor=%s", looked, word(page.Next))
	}
	out.looked(looked)
	return out, nil
}

// rowPrefix returns the key prefix of a list. It defaults to the token's prefix, if the token has exactly one.
func (b *toolset) rowPrefix(ctx context.Context, args *stateArguments) (string, error) {
	if args.Prefix != "" {
		return args.Prefix, nil
	}
	me, err := b.c.WhoAmI(ctx)
	if err != nil {
		return "", err
	}
	caller := access.Caller{Rights: me.Rights}
	if !me.Required || caller.MayReadProjection(args.Projection) {
		return "", nil
	}
	if prefixes := caller.RowPrefixes(args.Projection); len(prefixes) == 1 {
		return prefixes[0], nil
	}
	return "", nil
}
