"""Moves events from the outbox table to Cairn. PGHOST, PGDATABASE and CAIRN_NODE select the servers."""

import json
import time
from decimal import Decimal

import psycopg
from cairn_events import Cairn, Event

with Cairn() as cairn, psycopg.connect(autocommit=True) as db:
    while True:
        rows = db.execute("SELECT seq, id::text, stream, type, data::text FROM outbox ORDER BY seq LIMIT 100").fetchall()
        for seq, event_id, stream, event_type, data in rows:
            cairn.append(stream, Event(event_type, json.loads(data, parse_float=Decimal), id=event_id))
            db.execute("DELETE FROM outbox WHERE seq = %s", [seq])
        if not rows:
            time.sleep(0.1)
