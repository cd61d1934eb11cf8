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

from work import EVENT_TYPE, Cart, GaveUp, Work

SELECT = "SELECT position, version, id, type, time, data FROM events WHERE stream = %s AND version > %s ORDER BY version"
INSERT = "INSERT INTO events (stream, version, type, data) VALUES (%s, %s, %s, %s) ON CONFLICT (stream, version) DO NOTHING"


class CairnStore:
    def __init__(self, work: Work) -> None:
        self.work = work
        self.cairn = Cairn(work.order["nodes"], ca=work.order["ca"] or None)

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

    def close(self) -> None:
        self.pool.close()


def call(work: Work, store: CairnStore | PostgresStore) -> None:
    sent, done = time.perf_counter(), True
    try:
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
