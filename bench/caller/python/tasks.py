"""Callers that are tasks of asyncio, with the class AsyncCairn or with asyncpg."""

import asyncio
import json
import time

import asyncpg  # type: ignore[import-untyped]
from cairn_events import AsyncCairn, Conflict, Event

from work import EVENT_TYPE, PAGE_INDEX, PAGE_ROWS, PAGE_WORK, Cart, GaveUp, Row, Work, check_page, row_of

SELECT = "SELECT position, version, id, type, time, data FROM events WHERE stream = $1 AND version > $2 ORDER BY version"
INSERT = "INSERT INTO events (stream, version, type, data) VALUES ($1, $2, $3, $4) ON CONFLICT (stream, version) DO NOTHING"
SELECT_PAGE = f"SELECT key, region, items, total, updated FROM {{}} WHERE region = $1 ORDER BY updated DESC, key DESC LIMIT {PAGE_ROWS}"


class CairnStore:
    def __init__(self, work: Work) -> None:
        self.work = work
        self.cairn = AsyncCairn(work.order["nodes"], **work.options())

    async def load(self, cart: Cart) -> Cart:
        async for event in self.cairn.read(cart.stream):
            cart.add(event.version, event.data)
        return cart

    async def decide(self, cart: Cart) -> Cart:
        try:
            made = await self.cairn.decide(
                cart.stream, begin=cart, fold=lambda cart, event: cart.add(event.version, event.data),
                decide=lambda cart: Event(EVENT_TYPE, self.work.next(cart)),
            )
        except Conflict as conflict:
            raise GaveUp from conflict
        return made.state

    async def page(self, model: str, region: str) -> list[Row]:
        page = await self.cairn.rows_page(model, index=PAGE_INDEX, match={"region": region}, descending=True, limit=PAGE_ROWS)
        return [row_of(row["key"], row["state"]) for row in page["rows"]]

    async def close(self) -> None:
        await self.cairn.close()


class PostgresStore:
    """Statements are prepared, and need no transaction. So each takes one round trip."""

    def __init__(self, work: Work, pool: asyncpg.Pool) -> None:
        self.work = work
        self.pool = pool

    @staticmethod
    async def open(work: Work, connections: int) -> "PostgresStore":
        async def init(connection: asyncpg.Connection) -> None:
            await connection.set_type_codec("json", encoder=json.dumps, decoder=json.loads, schema="pg_catalog")

        async def reset(_: asyncpg.Connection) -> None:
            """Do nothing. By default the pool cleans a connection after each use, which takes another round trip."""

        pool = await asyncpg.create_pool(work.order["postgres"], min_size=connections, max_size=connections, init=init, reset=reset)
        return PostgresStore(work, pool)

    async def load(self, cart: Cart) -> Cart:
        for row in await self.pool.fetch(SELECT, cart.stream, cart.items):
            cart.add(row["version"], row["data"])
        return cart

    async def decide(self, cart: Cart) -> Cart:
        while True:
            await self.load(cart)
            if await self.pool.execute(INSERT, cart.stream, cart.items + 1, EVENT_TYPE, self.work.next(cart)) == "INSERT 0 1":
                return cart

    async def page(self, model: str, region: str) -> list[Row]:
        return [row[:4] for row in await self.pool.fetch(SELECT_PAGE.format(model), region)]

    async def close(self) -> None:
        await self.pool.close()


async def call(work: Work, store: CairnStore | PostgresStore) -> None:
    sent, done = time.perf_counter(), True
    try:
        if work.order["work"] == PAGE_WORK:
            model, region, want = work.pick_page()
            check_page(await store.page(model, region), want)
        else:
            work.check(await (store.load(work.pick()) if work.order["work"] == "load" else store.decide(work.pick())))
    except GaveUp:
        done = False
    work.calls.append((sent, time.perf_counter(), done))


async def repeat(work: Work, store: CairnStore | PostgresStore) -> None:
    while time.perf_counter() < work.end:
        await call(work, store)


async def announce(words: list[tuple[float, str]]) -> None:
    for at, word in words:
        await asyncio.sleep(at - time.perf_counter())
        print(word, flush=True)


async def main() -> None:
    work = Work.read()
    clients, connections = work.clients()
    stores = [await PostgresStore.open(work, connections) if work.order["postgres"] else CairnStore(work) for _ in range(clients)]
    callers = stores * (work.order["callers"] // clients)
    await asyncio.gather(*(call(work, store) for store in callers))  # so that each has a connection
    work.start()
    await asyncio.gather(announce(work.words()), *(repeat(work, store) for store in callers))
    for store in stores:
        await store.close()
    print(work.result())


if __name__ == "__main__":
    asyncio.run(main())
