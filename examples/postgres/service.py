"""Books the seats of courses. Run it with `uvicorn service:app`; CAIRN_NODE selects the cluster."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from cairn_events import AsyncCairn, Event, OutcomeUnknown, Unavailable
from cairn_events.errors import NotFound
from fastapi import FastAPI, HTTPException, Request
from pydantic import BaseModel, Field

SEATS = 20


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[dict[str, AsyncCairn]]:
    async with AsyncCairn(retry_for=10) as cairn:
        yield {"cairn": cairn}


app = FastAPI(lifespan=lifespan)


class Booking(BaseModel):
    name: str = Field(max_length=200)


def fold(students: set[str], event: Event) -> set[str]:
    return students | set(event.tags)  # tags survive an erasure, so the seat stays taken


@app.put("/courses/{course}/students/{student}")
async def book(request: Request, course: int, student: int, booking: Booking) -> dict[str, int]:
    def decide(students: set[str]) -> list[Event]:
        if f"student:{student}" in students:
            return []
        if len(students) >= SEATS:
            raise HTTPException(409, "the course is full")
        return [Event("SeatBooked", booking, tags=[f"student:{student}"])]

    cairn: AsyncCairn = request.state.cairn
    try:
        await cairn.decide(f"course-{course}", begin=set, fold=fold, decide=decide)
    except (OutcomeUnknown, Unavailable) as error:
        raise HTTPException(503, "repeat the request") from error
    return {"course": course, "student": student}


@app.get("/courses/{course}/students")
async def bookings(request: Request, course: int) -> list[Booking]:
    events = request.state.cairn.read(f"course-{course}")
    try:
        return [Booking.model_validate(event.data) async for event in events if not event.erased]
    except NotFound:
        return []
