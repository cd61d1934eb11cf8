"""Callers that are threads, with the class Cairn or with psycopg."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from threading import Barrier
from typing import Any

from cairn_events import Cairn, Conflict, Event
from psycopg import Connection
from psycopg.types.json import Json
from psycopg_pool import ConnectionPool

from work import EVENT_TYPE, PAGE_INDEX, PAGE_ROWS, PAGE_WORK, Cart, GaveUp, Row, Work, check_page, row_of

SELECT = "SELECT position, version, id, type, time, data FROM events WHERE stream = %s AND version > %s ORDER BY version"
INSERT = "INSERT INTO events (stream, version, type, data) VALUES (%s, %s, %s, %s) ON CONFLICT (stream, version) DO NOTHING"
SELECT_PAGE = f"SELECT key, region, items, total, updated FROM {{}} WHERE region = %s ORDER BY updated DESC, key DESC LIMIT {PAGE_ROWS}"


class CairnStore:
    def __init__(self, work: Work) -> None:
        self.work = work
        self.cairn = Cairn(work.order["nodes"], **work.options())

    def load(self, cart: Cart) -> Cart:
        for event in self.cairn.read(cart.stream):
            cart.add(event.version, event.data)
        return cart

    def decide(self, cart: Cart) -> Cart:
        try:
            return self.cairn.decide(
                cart.stream, begin=cart, fold=lambda cart, event: cart.add(event.version, event.data),
                decide=lambda cart: Event(EVENT_TYPE, self.work.next(cart)),
            ).state
        except Conflict as conflict:
            raise GaveUp from conflict

    def page(self, model: str, region: str) -> list[Row]:
        page = self.cairn.rows_page(model, index=PAGE_INDEX, match={"region": region}, descending=True, limit=PAGE_ROWS)
        return [row_of(row["key"], row["state"]) for row in page["rows"]]

    def close(self) -> None:
        self.cairn.close()


class PostgresStore:
    """Statements are prepared, and need no transaction. So each takes one round trip."""

    def __init__(self, work: Work, connections: int) -> None:
        self.work = work
        self.pool: ConnectionPool[Connection[Any]] = ConnectionPool(
            work.order["postgres"], min_size=connections, kwargs={"autocommit": True, "prepare_threshold": 0}, open=True,
        )
        self.pool.wait()

    def load(self, cart: Cart) -> Cart:
        with self.pool.connection() as connection:
            rows = connection.execute(SELECT, (cart.stream, cart.items), binary=True).fetchall()
        for row in rows:
            cart.add(row[1], row[5])
        return cart

    def decide(self, cart: Cart) -> Cart:
        while True:
            self.load(cart)
            with self.pool.connection() as connection:
                if connection.execute(INSERT, (cart.stream, cart.items + 1, EVENT_TYPE, Json(self.work.next(cart)))).rowcount:
                    return cart

    def page(self, model: str, region: str) -> list[Row]:
        with self.pool.connection() as connection:
            rows = connection.execute(SELECT_PAGE.format(model), (region,), binary=True).fetchall()
        return [row[:4] for row in rows]

    def close(self) -> None:
        self.pool.close()


def call(work: Work, store: CairnStore | PostgresStore) -> None:
    sent, done = time.perf_counter(), True
    try:
        if work.order["work"] == PAGE_WORK:
            model, region, want = work.pick_page()
            check_page(store.page(model, region), want)
        else:
            work.check(store.load(work.pick()) if work.order["work"] == "load" else store.decide(work.pick()))
    except GaveUp:
        done = False
    work.calls.append((sent, time.perf_counter(), done))


def repeat(work: Work, store: CairnStore | PostgresStore, ready: Barrier) -> None:
    try:
        call(work, store)  # so that it has a connection
    finally:
        ready.wait()
    while time.perf_counter() < work.end:
        call(work, store)


def main() -> None:
    work = Work.read()
    callers = work.order["callers"]
    clients, connections = work.clients()
    with ExitStack() as opened, ThreadPoolExecutor(callers) as threads:
        stores: list[CairnStore | PostgresStore] = []
        for _ in range(clients):
            stores.append(PostgresStore(work, connections) if work.order["postgres"] else CairnStore(work))
            opened.enter_context(closing(stores[-1]))
        ready = Barrier(callers + 1, work.start)
        running = threads.map(lambda store: repeat(work, store, ready), stores * (callers // clients))
        ready.wait()
        for at, word in work.words():
            time.sleep(max(0, at - time.perf_counter()))
            print(word, flush=True)
        list(running)
    print(work.result())


if __name__ == "__main__":
    main()
